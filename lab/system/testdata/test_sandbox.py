"""Twenty tests on the fixture of docs/guides/sandbox.md. Each checks the starting data, and then spoils it."""

import uuid
from collections.abc import Callable

import httpx
import pytest

PATIENTS = "/personal-demographics/FHIR/R4/Patient"
PRESCRIPTIONS = "/electronic-prescriptions/FHIR/R4"
PATIENT, ADDED = "9993997404", "9000000009"
starts: set[str] = set()


def request_id() -> dict[str, str]:
    return {"X-Request-ID": str(uuid.uuid4())}


def control(spine: httpx.Client, route: str, **body: object) -> httpx.Response:
    return spine.post(f"/sandbox/v1/{route}", json=body).raise_for_status()


def read(spine: httpx.Client, number: str = PATIENT) -> httpx.Response:
    return spine.get(f"{PATIENTS}/{number}", headers=request_id())


def prescriptions(spine: httpx.Client) -> int:
    found = spine.get(f"{PRESCRIPTIONS}/Task", params={"patient:identifier": PATIENT}, headers=request_id())
    return len(found.raise_for_status().json().get("entry", []))


def lose_the_response_to_an_order(spine: httpx.Client) -> None:
    order = spine.get("/openapi3.json").json()["components"]["examples"]["order"]["value"]
    request = spine.build_request("POST", f"{PRESCRIPTIONS}/$process-message", json=order, headers=request_id())
    control(spine, "fault", kind="lose-response", count=1)
    with pytest.raises(httpx.TransportError):
        spine.send(request)
    assert prescriptions(spine) == 1
    spine.send(request).raise_for_status()
    assert prescriptions(spine) == 1


def update_after_an_outage(spine: httpx.Client) -> None:
    before = read(spine)
    email = {"system": "email", "use": "temp", "value": "someone@example.com"}
    headers = request_id() | {"If-Match": before.headers["ETag"], "Content-Type": "application/json-patch+json"}
    body = {"patches": [{"op": "add", "path": "/telecom/-", "value": email}]}
    control(spine, "fault", kind="unavailable")
    assert spine.patch(f"{PATIENTS}/{PATIENT}", json=body, headers=headers).status_code == 503
    assert read(spine).text == before.text
    spine.patch(f"{PATIENTS}/{PATIENT}", json=body, headers=headers).raise_for_status()


def outlive_a_token(spine: httpx.Client) -> None:
    token = control(spine, "token", persona="user:clinician", expires_in=3600).json()
    spine.headers["Authorization"] = f"Bearer {token['access_token']}"
    assert read(spine).status_code == 200
    control(spine, "clock", advance="P400D")
    assert read(spine).status_code == 401


def replace_the_patients(spine: httpx.Client) -> None:
    control(spine, "seed", reset=True, seed={"patients": [ADDED]})
    assert (read(spine).status_code, read(spine, ADDED).status_code) == (404, 200)


def leave_faults_pending(spine: httpx.Client) -> None:
    control(spine, "fault", kind="unavailable", count=100)
    assert read(spine).status_code == 503


CHANGES = [
    lose_the_response_to_an_order,
    update_after_an_outage,
    outlive_a_token,
    replace_the_patients,
    leave_faults_pending,
]


@pytest.mark.parametrize("change", CHANGES * 4)
def test_starts_from_the_same_data(spine: httpx.Client, change: Callable[[httpx.Client], None]) -> None:
    listed = spine.get("/sandbox/v1/patients?n=100").json()["patients"]
    starts.add("".join(read(spine, patient["nhsNumber"]).raise_for_status().text for patient in listed))
    assert listed and len(starts) == 1
    assert (read(spine, ADDED).status_code, prescriptions(spine)) == (404, 0)
    spine.get("/ORD/2-0-0/organisations/RR8").raise_for_status()
    change(spine)
