"""`mesos service import` converts Marathon's JSON, names what it cannot, and the result runs."""

import copy
import json
import subprocess
import tomllib

import pytest

from harness.cli import Mesos
from harness.cluster import Cluster
from harness.waiting import eventually
from suites.tools.support.service_files import SECONDS, USER, team  # noqa: F401

pytestmark = [
    pytest.mark.needs("mesos", *Cluster.HELPERS),
    pytest.mark.ours_only("Apache Mesos has no such command"),
]

PLAIN = {"id": "/web", "cmd": "serve"}
DOCKER = {
    "id": "/shop/web",
    "user": "shop",
    "role": "shop",
    "args": ["serve", "--fast"],
    "instances": 3,
    "cpus": 0.5,
    "mem": 256.0,
    "networks": [{"mode": "container/bridge"}],
    "container": {
        "type": "DOCKER",
        "docker": {"image": "shop:1", "forcePullImage": True},
        "portMappings": [
            {"containerPort": 80, "hostPort": 31080, "protocol": "udp,tcp"},
            {"containerPort": 53, "protocol": "udp"},
        ],
        "volumes": [{"hostPath": "/etc/shop", "containerPath": "/conf", "mode": "RO"}],
    },
    "healthChecks": [{"protocol": "MESOS_HTTP", "path": "/up", "maxConsecutiveFailures": 0}],
    "constraints": [["hostname", "UNIQUE"], ["rack", "LIKE", "r1|r2"]],
    "fetch": [{"uri": "https://example.com/a.tgz"}],
    "taskKillGracePeriodSeconds": 30,
    "env": {"MODE": "1.10"},
    "labels": {"team.name": "shop"},
}
DOCKER_FILE = """\
# Marathon's app /shop/web
[shop-web]
user = "shop"
role = "shop"
replicas = 3
cpus = 0.5
mem = 256
containerizer = "docker"
image = "shop:1"
pull = true
image-user = true
command = ["serve", "--fast"]
args = true
uri = ["https://example.com/a.tgz"]
volume = ["/etc/shop:/conf:ro"]
network = "bridge"
publish = ["31080:80", "53/udp", "31080:80/udp"]
health-http = "/up"
health-interval = "60s"
health-timeout = "20s"
health-start-period = "300s"
health-retries = 4294967295
on = ["rack:r1", "rack:r2"]
unique = ["hostname"]
grace-period = "30s"
env.MODE = "1.10"
label."team.name" = "shop"
"""
#: What Marathon's API adds to an app.
REPORTED = {
    "backoffFactor": 1.15,
    "backoffSeconds": 1,
    "maxLaunchDelaySeconds": 300,
    "disk": 0,
    "gpus": 0,
    "executor": "",
    "requirePorts": False,
    "dependencies": [],
    "secrets": {},
    "residency": None,
    "killSelection": "YOUNGEST_FIRST",
    "upgradeStrategy": {"maximumOverCapacity": 1, "minimumHealthCapacity": 1.0},
    "unreachableStrategy": {"inactiveAfterSeconds": 0, "expungeAfterSeconds": 0},
    "version": "2020-01-01T00:00:00.000Z",
    "tasksRunning": 3,
    "tasks": [{"id": "shop_web.1"}],
}


@pytest.fixture
def convert(tmp_path):
    """Returns the result in JSON, or the text of an error. No master listens at the address."""
    environment = Mesos(tmp_path, "127.0.0.1:1").environment

    def run(document, options="--user nobody"):
        data = document if isinstance(document, bytes) else json.dumps(document).encode()
        command = ["mesos", "service", "import", "-", "-o", "json", *options.split()]
        done = subprocess.run(command, input=data, env=environment, capture_output=True)
        result = json.loads(done.stdout) if done.stdout else done.stderr.decode()
        is_complete = isinstance(result, dict) and not result["not_imported"]
        assert done.returncode == (0 if is_complete else 1), done.stderr
        return result

    return run


def keys(result):
    return [line for line in result["file"].splitlines() if line and not line.startswith("#")]


def in_docker(**fields):
    return {"container": {"docker": {"image": "shop:1", **fields}}}


def with_parameter(key, value, **fields):
    return in_docker(parameters=[{"key": key, "value": value}], **fields)


def checked(protocol, failures):
    return {"healthChecks": [{"protocol": protocol, "maxConsecutiveFailures": failures}]}


def upgraded(instances, healthy, over):
    strategy = {"minimumHealthCapacity": healthy, "maximumOverCapacity": over}
    return {"instances": instances, "upgradeStrategy": strategy}


def bridged(*mappings):
    return in_docker(network="BRIDGE", portMappings=mappings)


@pytest.mark.parametrize(
    "document",
    [
        DOCKER,
        [DOCKER],
        {"app": DOCKER | REPORTED},
        {"apps": [DOCKER | REPORTED]},
        {"id": "/", "pods": [], "groups": [{"id": "shop", "apps": [DOCKER | {"id": "web"}]}]},
        json.dumps(DOCKER, indent=2).replace("\n", "\r\n").encode("utf-16"),
        json.dumps(DOCKER).encode("utf-8-sig"),
    ],
    ids=["app", "array", "response", "list", "group", "utf-16", "bom"],
)
def test_each_form_of_an_app_gives_the_same_file(convert, document):
    result = convert(document)
    assert (result["file"], result["not_imported"]) == (DOCKER_FILE, [])


def test_settings_become_their_keys(convert):
    for fields, line in [
        ({}, "cpus = 1"),
        ({}, "port = true"),
        ({"ports": [8080]}, "port = true"),
        ({"portDefinitions": [{"port": 8080}], "requirePorts": True}, "port = 8080"),
        ({"cmd": None, "args": ["a", "b c"]}, 'command = ["a", "b c"]'),
        ({"uris": ["/a"], "fetch": [{"uri": "/a"}]}, 'uri = ["/a"]'),
        ({"constraints": [["hostname", "CLUSTER", "a.b"]]}, 'on = ["a.b"]'),
        ({"networks": [{"mode": "container/bridge"}]}, 'network = "mesos-bridge"'),
        ({"ipAddress": {"networkName": "blue"}}, 'network = "blue"'),
        ({"healthChecks": [{}]}, 'health-http = "/"'),
        ({"healthChecks": [{"gracePeriodSeconds": 0}]}, 'health-start-period = "15s"'),
        (bridged({"containerPort": 80}) | {"ports": [10000]}, 'publish = ["80"]'),
        (bridged({"containerPort": 0}), "port = true"),
        (bridged({"containerPort": 0}, {"hostPort": 81}), "extra-port = [81]"),
        ({"ports": [0, 0], "cmd": "serve $PORT1"}, 'extra-port = ["any"]'),
        ({"ports": [0, 0], "healthChecks": [{"portIndex": 1}]}, 'health-port = "PORT1"'),
        ({"healthChecks": [{"protocol": "MESOS_TCP", "port": 81}]}, "health-port = 81"),
        ({"healthChecks": [{}]}, "health-accept-redirect = true"),
        ({"instances": 0}, "replicas = 0"),
        ({"constraints": [["hostname", "LIKE", "(a|b)"]]}, 'on = ["a", "b"]'),
        ({"ipAddress": {"networkName": "a"}, "healthChecks": [{"port": 81}]}, "health-port = 81"),
        ({"role": "a", "acceptedResourceRoles": ["*"]}, "unreserved = true"),
        ({"constraints": [["rack", "UNIQUE"]]}, 'unique = ["rack"]'),
        (upgraded(1, 0, 0), "surge = 0"),
        (upgraded(10, 0.5, 0), "surge = 0"),
        (upgraded(10, 1, 0.25), "surge = 2"),
        (upgraded(1, 0, 0.5), "surge = 0"),
        ({"disk": 100}, "disk = 100"),
        ({"acceptedResourceRoles": ["public"]}, "reserved = true"),
        ({"acceptedResourceRoles": ["*", "public"]}, 'role = "public"'),
        ({"constraints": [["rack", "MAX_PER", "1"]]}, 'unique = ["rack"]'),
        ({"healthChecks": [{"protocol": "MESOS_HTTPS"}]}, "health-https = true"),
        (checked("HTTP", 1), "health-retries = 2"),
        (checked("TCP", 1), "health-retries = 2"),
        (checked("MESOS_HTTP", 1), "health-retries = 1"),
        (bridged({"containerPort": 80}, {"hostPort": 81}), 'publish = ["80", "81:81"]'),
        (with_parameter("net", "blue", network="BRIDGE"), 'network = "blue"'),
        (with_parameter("log-opt", "env=MESOS_TASK_ID"), 'containerizer = "docker"'),
        (in_docker(image="shop"), "no-pull = true"),
        (in_docker(privileged=True), "privileged = true"),
        (with_parameter("shm-size", "1g"), 'docker-option = ["shm-size=1g"]'),
        (with_parameter("env", "A=b=c") | {"env": {"A": "d"}}, 'env.A = "b=c"'),
    ]:
        result = convert(PLAIN | fields)
        assert line in keys(result) and not result["not_imported"], (fields, result)


def test_each_setting_that_is_lost_is_named(convert):
    two_ports = bridged({"containerPort": 80}, {"containerPort": 81})
    for fields, setting in [
        ({"storeUrls": ["/a"]}, "storeUrls"),
        ({"dependencies": ["/db"]}, "dependencies"),
        ({"backoffSeconds": 5}, "backoffSeconds"),
        ({"role": "a", "acceptedResourceRoles": ["b"]}, "acceptedResourceRoles"),
        (in_docker(pullConfig={"secret": "a"}), "container.docker.pullConfig"),
        (with_parameter("log-opt", "env=A,MARATHON_APP_ID"), "$MARATHON_APP_ID"),
        (with_parameter("log-opt", "env-regex=^MARATHON_"), "$MARATHON_"),
        ({"cmd": "serve $MESOS_TASK_ID"}, "$MESOS_TASK_ID"),
        ({"constraints": [["hostname", "LIKE", "web0."]]}, "constraints[0]"),
        ({"portDefinitions": [{"labels": {"VIP_0": "/a:1"}}]}, "portDefinitions[0].labels"),
        ({"env": {"A": {"secret": "a"}}}, "env.A"),
        ({"cmd": "serve ${HOST}"}, "$HOST"),
        ({"cmd": "serve $MARATHON_APP_ID"}, "$MARATHON_APP_ID"),
        ({"fetch": [{"uri": "/a.tgz", "extract": False}]}, "fetch[0]"),
        ({"constraints": [["rack", "LIKE", "r.*"]]}, "constraints[0]"),
        ({"constraints": [["rack", "CLUSTER"]]}, "constraints[0]"),
        ({"constraints": [["a", "IS", "b"], ["a", "LIKE", "b|c"]]}, "constraints[1]"),
        ({"healthChecks": [{}, {"protocol": "TCP"}]}, "healthChecks[1]"),
        (two_ports | {"healthChecks": [{"portIndex": 2}]}, "healthChecks[0]"),
        (two_ports | {"cmd": "serve $PORT0"}, "$PORT0"),
        (with_parameter("memory", "1g"), "container.docker.parameters[0]"),
    ]:
        result = convert(PLAIN | fields)
        assert [loss.split(": ")[:2] for loss in result["not_imported"]] == [["/web", setting]]
        assert f"# Not imported: {setting}: " in result["file"] and "[web]" in keys(result)


def test_what_marathon_ignores_or_does_otherwise_is_a_warning(convert):
    check = {"healthChecks": [{"protocol": "TCP", "port": 80}]}
    for fields, warning in [
        ({"Instances": 2}, "Instances: Marathon has no such field, and ignores it; did you mean"),
        ({"container": {"env": {"A": "b"}}}, "container.env: Marathon has no such field"),
        ({"healthChecks": [{"gracePeriod": 5}]}, "healthChecks[0].gracePeriod: Marathon has no"),
        ({"constraints": [["hostname", "LIKE", "a.b"]]}, "now matches only a dot"),
        ({"uris": ["http://example.com/a.tgz?b"]}, "lacks the URL's query"),
        (bridged({"containerPort": 80}) | check, "checks the container's port 80"),
    ]:
        result = convert(PLAIN | fields)
        assert warning in "".join(result["warnings"]) and not result["not_imported"], result
    assert convert(PLAIN | {"constraints": [["hostname", "LIKE", r"a\.b"]]})["warnings"] == []


def test_a_key_that_is_appended_to_the_file_is_a_key(convert):
    service = tomllib.loads(convert(DOCKER)["file"] + "surge = 0\n")["shop-web"]
    assert (service["surge"], service["env"]) == (0, {"MODE": "1.10"})


def test_a_service_that_must_not_run_is_commented_out(convert):
    volume = {"containerPath": "data", "mode": "RW", "persistent": {"size": 10}}
    for fields in [
        {"instances": 1001},
        {"id": "a" * 64},
        {"container": {"volumes": [volume]}},
        {"container": {"image": "docker:///shop"}},
        {"container": {"docker": {"Image": "shop"}}},
        {"networks": [{"mode": "container"}]},
        with_parameter("user", "1000"),
        with_parameter("net", "blue"),
        with_parameter("net", "host", network="BRIDGE"),
        in_docker(parameters=[{"key": key, "value": "true"} for key in ("interactive", "tty")]),
        {"container": {"volumes": [volume | {"hostPath": "/data"}]}},
    ]:
        result = convert([PLAIN | fields, PLAIN | {"id": "other"}])
        assert keys(result) == keys(convert(PLAIN | {"id": "other"})), fields
        assert "commented out" in "".join(result["not_imported"])


def test_pods_and_a_groups_dependencies_are_named(convert):
    group = {"id": "shop", "apps": [PLAIN], "pods": [{"id": "pod"}], "dependencies": ["/db"]}
    assert convert(group)["not_imported"] == [
        "/shop/pod: pods are not supported",
        "/shop: dependencies: service files have no such setting",
    ]


def test_bad_input_prints_no_file(convert):
    twins = [PLAIN | {"id": "/shop/web"}, PLAIN | {"id": "/shop-web"}]
    assert "both /shop/web and /shop-web would become" in convert(twins)
    assert "/web: the app names no user" in convert(PLAIN, "")
    assert "/web: 'instances' must be a whole number" in convert(PLAIN | {"instances": 1.5})
    assert "'id' is missing" in convert({"message": "not found"})
    assert "it has no app" in convert({"apps": []})
    assert "not JSON" in convert(b'{"id": "a"} {"id": "b"}')
    assert "not JSON" in convert(b'{"groups": [' * 10_000)
    assert "not in UTF-8" in convert('{"id": "a", "cmd": "é"}'.encode("latin-1"))


def test_warnings_name_passwords_without_showing_them(convert):
    variables = {"DB_PASSWORD": "swordfish", "DB": "pg://a:swordfish@db/a", "URL": "http://a:1/@"}
    labels = {"HAPROXY_GROUP": "external", "mesos.service": "web"}
    result = convert(PLAIN | {"env": variables, "labels": labels, "ports": [10000]})

    assert not result["not_imported"]
    assert [warning.removeprefix("/web: ")[:27] for warning in result["warnings"]] == [
        "the label 'mesos.service' i",
        "env.DB may hold a password.",
        "env.DB_PASSWORD may hold a ",
        "marathon-lb will not find t",
    ]
    assert "swordfish" not in str(result["warnings"])


def test_a_mount_among_the_parameters_warns_of_a_second_writer(convert):
    for value, warns in [("/a:/b", True), ("/a:/b:ro", False)]:
        warnings = convert(PLAIN | with_parameter("volume", value))["warnings"]
        assert ("Stop it in Marathon" in str(warnings)) == warns


def test_names_that_will_not_resolve_are_listed(convert):
    variables = {"DB": "pg://db-shop.Marathon.mesos.:5432/a", "OTHER": "marathon.mesos.example"}
    (warning,) = convert(PLAIN | {"env": variables})["warnings"]
    assert warning.startswith("/web: db-shop.marathon.mesos stops resolving")


def balanced(**labels):
    """An app whose only port has these labels of marathon-lb, and the service port 10000."""
    labels = {f"HAPROXY_0_{name}": value for name, value in labels.items()}
    return PLAIN | {"ports": [10000], "labels": {"HAPROXY_GROUP": "external"} | labels}


def listening(result):
    """Each route's keys, except those that name its service."""
    target = ("role", "service", "framework", "port")
    routes = tomllib.loads(result["routes"]).get("route", [])
    return [" ".join(str(one[key]) for key in one if key not in target) for one in routes]


def test_routes_serve_what_marathon_lb_served_and_no_more(convert):
    site = ["80 a.example", "443 a.example a.example.pem"]
    check = {"protocol": "MESOS_HTTP", "portIndex": 1}
    borrowed = {"ports": [10000, 10001], "healthChecks": [check]}
    for app, expected in [
        (balanced(), ["10000"]),
        (balanced(PORT="8080", STICKY="false", BALANCE="leastconn"), ["8080"]),
        (balanced(ENABLED="Yes"), ["10000"]),
        (balanced(ENABLED="no"), []),
        (balanced(ENABLED="1"), []),
        (balanced(BIND_ADDR="10.0.0.5"), ["10.0.0.5:10000"]),
        (balanced(BIND_ADDR="fd00::5"), ["[fd00::5]:10000"]),
        (balanced(GROUP="", VHOST="a.example"), ["127.0.0.1:10000 *"]),
        (PLAIN | {"ports": [10000]}, ["127.0.0.1:10000"]),
        (balanced(MODE="http"), ["10000 *"]),
        (balanced() | checked("HTTP", 3), ["10000 *"]),
        (balanced() | checked("MESOS_HTTP", 3), ["10000"]),
        (balanced(BACKEND_HEALTHCHECK_PORT_INDEX="1") | borrowed, ["10000 *", "10001"]),
        (balanced(MODE="http", SSL_CERT="/a.pem"), ["10000 * /a.pem"]),
        (balanced(VHOST="A.example, *.example,"), ["10000 *", *site]),
        (balanced(VHOST="a.example", MODE="tcp"), ["10000"]),
        (balanced(VHOST="a.example", FRONTEND_HEAD="", FRONTEND_BACKEND_GLUE=""), site),
        (
            balanced(VHOST="a.example", REDIRECT_TO_HTTPS="true", PATH="-i /api"),
            ["10000 *", "80 a.example /api True", "443 a.example /api a.example.pem"],
        ),
    ]:
        result = convert(app)
        assert (listening(result), result["not_imported"]) == (expected, []), app
        assert "route" not in tomllib.loads(result["file"])
        assert ("# [[route]]" in result["file"]) == bool(expected)


def test_what_marathon_lb_served_and_no_route_does_is_named(convert):
    for app, setting, expected in [
        (balanced(VHOST="a.example", AUTH="a:b:c"), "HAPROXY_0_AUTH", []),
        (balanced(BACKEND_NETWORK_ALLOWED_ACL="10.0.0.0/8"), "HAPROXY_0_BACKEND_NETWORK", []),
        (balanced(BACKEND_HEAD="backend a\n  http-request deny"), "HAPROXY_0_BACKEND_HEAD", []),
        (balanced(BIND_OPTIONS="accept-proxy"), "HAPROXY_0_BIND_OPTIONS", []),
        (balanced(SSL_CERT="/a.pem"), "HAPROXY_0_SSL_CERT", []),
        (balanced(PORT="70000"), "port 0: 'mesos proxy' refuses", []),
        (balanced(BIND_ADDR="lb.example"), "port 0: 'mesos proxy' refuses", []),
        (balanced(STICKY="true"), "HAPROXY_0_STICKY", ["10000"]),
        (balanced(VHOST="a.example:8080"), "port 0: 'mesos proxy' refuses", ["10000 *"]),
        (balanced(VHOST="a.example", PATH="-m reg /a"), "HAPROXY_0_PATH", ["10000 *"]),
        ([balanced() | {"id": "a"}, balanced()], "a (port 10000) has that port", ["10000"]),
    ]:
        result = convert(app)
        assert listening(result) == expected and setting in result["not_imported"][0], result


def test_a_host_name_goes_to_the_app_that_marathon_lb_served(convert):
    def services(first):
        site = balanced(VHOST="a.example")
        result = convert([site | {"id": "a", "ports": [10001]} | first, site | {"id": "b"}])
        routes = tomllib.loads(result["routes"])["route"]
        return [one["service"] for one in routes if one["listen"] == 80], result["not_imported"]

    assert services({"instances": 0}) == (["b"], [])
    internal = {"HAPROXY_GROUP": "internal", "HAPROXY_0_VHOST": "a.example"}
    assert services({"labels": internal}) == (["a", "b"], [])
    assert services({})[0] == ["a"]


def test_warnings_name_what_other_routes_and_balancers_now_get(convert):
    guarded = convert(balanced(VHOST="a.example", PATH="/admin", AUTH="a:b:c"))
    assert "any other route for a.example now also gets /admin" in str(guarded["warnings"])
    assert "trusted-proxies" in str(convert(balanced(MODE="http"))["warnings"])
    assert "trusted-proxies" not in str(convert(balanced())["warnings"])


def test_a_service_that_is_commented_out_has_its_routes_only_as_comments(convert):
    result = convert(balanced() | bridged({"containerPort": 80}, {"containerPort": 0}))
    assert "import with --endpoint-env" in result["not_imported"][0]
    assert result["routes"] == "" and "# listen = 10000" in result["file"]


def test_a_route_names_its_framework_and_its_port_as_the_proxy_counts_them(convert):
    mappings = [{"containerPort": 53, "hostPort": 31053, "protocol": one} for one in ("udp", "tcp")]
    mappings += [{"containerPort": 8500}, {"containerPort": 0}]
    app = PLAIN | bridged(*mappings) | {"ports": [1, 2, 3, 4]}
    result = convert(app, "--user nobody --endpoint-env")

    routes = tomllib.loads(result["routes"])["route"]
    assert [one["port"] for one in routes] == ["53/tcp", "8500/tcp", 2]
    assert {one["framework"] for one in routes} == {"web"}
    assert 'publish = ["31053:53/udp", "31053:53", "8500", "any"]' in keys(result)


def test_a_port_for_udp_alone_gets_no_route_and_keeps_its_check(convert):
    protocols = {10000: "udp", 10001: "udp,tcp", 10002: "tcp"}
    defined = [{"port": port, "protocol": protocol} for port, protocol in protocols.items()]
    result = convert(PLAIN | {"portDefinitions": defined, "healthChecks": [{"protocol": "TCP"}]})

    routes = tomllib.loads(result["routes"])["route"]
    assert [(one["listen"][-5:], one["port"]) for one in routes] == [("10001", 1), ("10002", 2)]
    assert "health-tcp = true" in keys(result) and not result["not_imported"]
    assert "/web: 'mesos proxy' does not serve UDP, so port 0 gets no route" in result["warnings"]


def places(value, path=()):
    if isinstance(value, dict | list):
        for key in value if isinstance(value, dict) else range(len(value)):
            yield (*path, key)
            yield from places(value[key], (*path, key))


@pytest.mark.parametrize("odd", [-1, "\n\x7f'\"", [[1]], {"odd": 1}], ids=repr)
def test_no_odd_value_crashes_or_goes_unnoticed(convert, odd):
    expected = convert(DOCKER)
    for path in places(DOCKER):
        parent = app = copy.deepcopy(DOCKER)
        for key in path[:-1]:
            parent = parent[key]
        parent[path[-1]] = odd
        assert convert(app) != expected, path


def test_an_imported_app_runs_with_its_text_and_variables(team):  # noqa: F811
    team.start(allocation_interval="200ms")
    text = "two\r\nlines \"a\" 'b' \\ # \x7f \u202e é 🙂"
    report = f'printf %s "$TEXT|$HOST|$PORT0|$PORTS" >{team.directory}/seen; '
    check = {"protocol": "COMMAND", "command": {"value": 'test -n "$HOST"'}, "intervalSeconds": 1}
    app = {"id": "/shop/web", "cmd": report + team.command[-1], "env": {"TEXT": text}}
    (team.directory / "app.json").write_text(json.dumps(app | {"healthChecks": [check]}))

    runner = team.runner("services", {})
    imported = team.mesos(f"service import {team.directory}/app.json --user {USER} --endpoint-env")
    (runner.directory / "services.toml").write_text(imported)
    runner.start()
    team.settle(1)

    (address,) = eventually(lambda: team.mesos.json("service show shop-web")["addresses"], SECONDS)
    (port,) = address["ports"]
    seen = (team.directory / "seen").read_bytes().decode()
    assert seen == f"{text}|{address['hostname']}|{port}|{port}"

    # The variables are opt-in, and a task's own value wins.
    script = "echo ${HOST-unset} ${PORTS-unset}"
    assert team.mesos("run --port -- sh -c", script) == "unset unset\n"
    assert team.mesos("run --endpoint-env -e HOST=own -- sh -c", script) == "own unset\n"
