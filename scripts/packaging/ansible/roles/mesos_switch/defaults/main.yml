mesos_master_service: mesos-master
mesos_agent_service: mesos-slave
mesos_cli: mesos
mesos_cli_options: []
mesos_gate_wait: 10m
mesos_gate_pause: 0
mesos_gate_directory: "{{ inventory_dir }}"
