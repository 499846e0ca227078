# ZooKeeper, a master and an agent on one machine. daemons-in-containers.md explains each option.
# RELEASE is the tag of the images, and ADDRESS is where the daemons listen.
name: cluster

services:
  zookeeper:
    image: zookeeper:3.9
    restart: unless-stopped
    ports:
      - 127.0.0.1:2181:2181
    volumes:
      - zookeeper-data:/data
      - zookeeper-log:/datalog

  master:
    image: mesos-master:${RELEASE:?}
    restart: unless-stopped
    command: --registry=replicated_log
    network_mode: host
    environment:
      MESOS_IP: ${ADDRESS:-127.0.0.1}
      MESOS_HOSTNAME: ${ADDRESS:-127.0.0.1}
      MESOS_ZK: zk://127.0.0.1:2181/mesos
      MESOS_QUORUM: 1
      MESOS_WORK_DIR: /var/lib/mesos
    volumes:
      - registry:/var/lib/mesos

  agent:
    image: mesos-slave:${RELEASE:?}
    restart: unless-stopped
    network_mode: host
    pid: host
    cgroup: host
    cap_add:
      - SYS_ADMIN
      - SYS_PTRACE
    security_opt:
      - apparmor=unconfined
    environment:
      MESOS_IP: ${ADDRESS:-127.0.0.1}
      MESOS_HOSTNAME: ${ADDRESS:-127.0.0.1}
      MESOS_MASTER: zk://127.0.0.1:2181/mesos
      MESOS_WORK_DIR: /var/lib/mesos
      MESOS_CONTAINERIZERS: docker
      MESOS_DOCKER_MESOS_IMAGE: mesos:${RELEASE:?}
      MESOS_SYSTEMD_ENABLE_SUPPORT: "false"
    volumes:
      - /var/lib/mesos:/var/lib/mesos:rshared
      - /run/mesos:/run/mesos
      - /sys/fs/cgroup:/sys/fs/cgroup
      - /var/run/docker.sock:/var/run/docker.sock

volumes:
  registry:
  zookeeper-data:
  zookeeper-log:
