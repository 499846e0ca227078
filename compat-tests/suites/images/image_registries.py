"""Pulls from registries that challenge, redirect and throttle, with the credentials that docker's configuration can hold."""

import json
import os
import struct
from collections.abc import Iterator

import pytest

from harness.docker_tasks import IMAGES, REASON
from harness.images import AUTH, NAME, PASSWORD
from harness.linux_agent import LinuxAgent, linux_agent, secret
from harness.ports import free_port
from harness.scripted_registry import MANIFEST, Registry, Request, Response, container, layer, programs, refusal

pytestmark = [pytest.mark.skipif(bool(REASON), reason=str(REASON)), pytest.mark.ours_only("deliberate differences: see docs/differences.md")]
PORTS = {way: free_port(keep=True) for way in ("auths", "credHelpers", "credsStore", "identitytoken", "broken")}
HOSTS = {way: f"127.0.0.1:{port}" for way, port in PORTS.items()}


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LinuxAgent]:
    directory, login = tmp_path_factory.mktemp("images"), json.dumps({"Username": NAME, "Secret": PASSWORD})
    for way in ("credHelpers", "credsStore"):
        helper = directory / f"docker-credential-{way}"
        helper.write_text(f"#!/bin/sh\n[ \"$1 $(cat)\" = 'get {HOSTS[way]}' ] && echo '{login}' || ! echo credentials not found\n")
        helper.chmod(0o755)
    config = {
        "auths": {HOSTS["auths"]: {"auth": AUTH}, HOSTS["identitytoken"]: {"identitytoken": "a+b"}},
        "credHelpers": {HOSTS["credHelpers"]: "credHelpers", HOSTS["broken"]: "absent"},
        "credsStore": "credsStore",
    }
    path = {"PATH": f"{directory}:{os.environ['PATH']}"}
    with linux_agent(path, docker_store_dir=directory / "store", docker_config=json.dumps(config), **IMAGES) as made:
        yield made


@pytest.fixture
def registry() -> Iterator[Registry]:
    with Registry(PORTS["auths"]) as made:
        yield made


def want_token(registry: Registry, *challenges: str) -> None:
    """`{}` in a challenge stands for the one that leads to the token."""
    bearer = f'Bearer realm="http://{registry.address}/token?a=b",service="a registry",scope="repository:x:pull,push"'

    def script(request: Request) -> Response | None:
        if request.path.startswith("/token"):
            return 200, [], json.dumps({"access_token": registry.address}).encode()
        if request.authorization is None:
            return refusal(401, "who is it?", *[("WWW-Authenticate", one.format(bearer)) for one in challenges])
        return None if request.authorization == f"Bearer {registry.address}" else refusal(400, "not my token")

    registry.script = script


@pytest.mark.parametrize("headers", [['Basic realm="a, b", {}'], ["{}", "Negotiate"]], ids=["one header", "two headers"])
def test_the_bearer_challenge_is_found_and_no_password_is_sent_early(site: LinuxAgent, registry: Registry, headers: list[str]) -> None:
    want_token(registry, *headers)
    site.run("true", container(registry.publish(f"challenges{len(headers)}")))
    with_password = [request.path for request in registry.requests if request.authorization == f"Basic {AUTH}"]
    assert with_password == ["/token?a=b&service=a%20registry&scope=repository%3Ax%3Apull%2Cpush"]


def test_a_redirection_leads_to_a_host_with_a_token_of_its_own(site: LinuxAgent, registry: Registry) -> None:
    with Registry() as other:
        other.publish("moved")
        want_token(other, "{}")
        registry.demand(AUTH)
        demands = registry.script
        registry.script = lambda request: demands(request) or (307, [("Location", f"http://{other.address}{request.path}")], b"")
        site.run("true", container(f"{registry.address}/moved"))
        assert {request.authorization for request in other.requests} == {None, f"Bearer {other.address}"}


def test_a_registry_that_hides_its_images_without_a_challenge_gets_the_password(site: LinuxAgent, registry: Registry) -> None:
    registry.script = lambda request: None if request.authorization == f"Basic {AUTH}" else refusal(404, "no such thing")
    assert site.run("echo ran", container(registry.publish("hidden"))) == "ran\n"


def test_a_busy_registry_is_asked_again(site: LinuxAgent, registry: Registry) -> None:
    busy = [refusal(429, "slow down", ("Retry-After", "1")), refusal(503, "later", ("Retry-After", "Wed, 21 Oct 2015 07:28:00 GMT"))]
    registry.script = lambda _: busy.pop() if busy else None
    site.run("true", container(registry.publish("busy")))
    site.logs("responded with 503; retrying in 0ns")
    site.logs("responded with 429; retrying in 1s")


@pytest.mark.parametrize(("seconds", "requests"), [(0, 6), (21600, 1)])
def test_the_reason_of_a_registry_that_stays_busy_is_in_the_status(site: LinuxAgent, registry: Registry, seconds: int, requests: int) -> None:
    registry.script = lambda _: refusal(429, "rate limit reached", ("Retry-After", str(seconds)))
    message = site.refusal(container(registry.publish("limited")))
    assert f"'429' when trying to get the manifest: rate limit reached (Retry-After: {seconds} seconds)" in message
    assert len(registry.requests) == requests


def test_redirections_in_a_circle_end(site: LinuxAgent, registry: Registry) -> None:
    registry.script = lambda request: (302, [("Location", request.path)], b"")
    assert "Too many redirections" in site.refusal(container(registry.publish("circle")))


def test_an_index_without_platform_leads_to_an_image_with_file_capabilities(site: LinuxAgent, registry: Registry) -> None:
    bind_service = struct.pack("<5I", 0x02000001, 1 << 10, 0, 0, 0).decode()
    manifest = registry.manifest(layer(programs("opt/grep"), attributes={"security.capability": bind_service}))
    attestation = registry.put(b"{}", MANIFEST) | {"platform": {"os": "unknown", "architecture": "unknown"}}
    manifests = [attestation, registry.put(json.dumps(manifest).encode(), MANIFEST)]
    name = registry.publish("index", {"mediaType": "application/vnd.oci.image.index.v1+json", "manifests": manifests})
    task = site.launch("sleep 1000", container(name))
    site.reaches(task, "TASK_RUNNING")
    (program,) = site.agent.work_dir.glob("provisioner/containers/*/backends/*/rootfses/*/opt/grep")
    assert os.getxattr(program, "security.capability").decode() == bind_service
    site.kill(task)


@pytest.mark.parametrize("way", ["credHelpers", "credsStore"])
def test_a_credential_helper_is_asked(site: LinuxAgent, way: str) -> None:
    with Registry(PORTS[way]) as registry:
        registry.demand(AUTH)
        assert site.run("echo ran", container(registry.publish("helped"))) == "ran\n"


def test_a_helper_that_is_missing_or_a_frameworks_is_named_in_the_log(site: LinuxAgent) -> None:
    with Registry(PORTS["broken"]) as registry:
        registry.demand(AUTH)
        assert "authentication required" in site.refusal(container(registry.publish("alone"), config=secret('{"credsStore":"own"}')))
    site.logs("'docker-credential-absent' of --docker_config gave no credentials")
    site.logs("only --docker_config may name helpers")


def test_an_identity_token_is_exchanged(site: LinuxAgent) -> None:
    with Registry(PORTS["identitytoken"]) as registry:
        want_token(registry, "{}")
        site.run("true", container(registry.publish("identity")))
        assert registry.requests[1].body.endswith("grant_type=refresh_token&refresh_token=a%2Bb")
