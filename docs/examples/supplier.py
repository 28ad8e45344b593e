"""Takes one patient from a search to a dispensed prescription: python supplier.py URL.

The manual's page "From sandbox to production" creates the files that this program reads.
"""

import hmac
import json
import re
import secrets
import ssl
import sys
import time
from base64 import b64decode, b64encode
from collections import defaultdict
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from uuid import uuid4

import httpx
import jwt
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa

type JSON = dict[str, Any]

APPLICATION = "my-system"
KEY_ID = "key-1"
PRACTICE = "A83008"
MAILBOX = "A83008TRIAL"
NHS_NUMBER = "https://fhir.nhs.uk/Id/nhs-number"
PATIENTS = "/personal-demographics/FHIR/R4/Patient"
SUMMARIES = "/summary-care-record/FHIR/R4"
POINTERS = "/record-locator/consumer/FHIR/R4/DocumentReference"
PRESCRIBING = "/fhir-prescribing/FHIR/R4"
DISPENSING = "/fhir-dispensing/FHIR/R4"
SUBSCRIPTIONS = "/multicast-notification-service/subscriptions"


def body_of(response: httpx.Response) -> JSON:
    """Returns the body of a successful response, and otherwise raises an error that says how to fix the request."""
    if not response.is_success:
        detail = response.headers.get("Vertebra-Error-Detail", "")
        raise RuntimeError(f"{response.status_code} {detail}\n{response.text}")
    return response.json() if response.content else {}


class Caller:
    """The application itself or, given a file with an ID token, one of its users. Its token lasts ten minutes."""

    def __init__(self, http: httpx.Client, id_token_file: str | None = None) -> None:
        url = str(http.base_url.join("/oauth2/token"))
        claims = {
            "iss": APPLICATION,
            "sub": APPLICATION,
            "aud": url,
            "jti": str(uuid4()),
            "exp": int(time.time()) + 240,
        }
        form = {
            "grant_type": "client_credentials",
            "client_assertion_type": "urn:ietf:params:oauth:client-assertion-type:jwt-bearer",
            "client_assertion": jwt.encode(claims, Path("my-system.key").read_text(), "RS512", {"kid": KEY_ID}),
        }
        if id_token_file:
            form["grant_type"] = "urn:ietf:params:oauth:grant-type:token-exchange"
            form["subject_token_type"] = "urn:ietf:params:oauth:token-type:id_token"
            form["subject_token"] = Path(id_token_file).read_text().strip()
        self.http = http
        self.token = body_of(http.post(url, data=form))["access_token"]

    def call(self, method: str, path: str, headers: JSON | None = None, **options: Any) -> JSON:
        """Sends a request. Every attempt has the same X-Request-ID, so a write is applied once."""
        headers = {
            "Authorization": f"Bearer {self.token}",
            "Content-Type": "application/fhir+json",
            "X-Request-ID": str(uuid4()),
            "X-Correlation-ID": str(uuid4()),
        } | (headers or {})
        request = self.http.build_request(method, path, headers=headers, **options)
        for _ in range(4):
            try:
                response = self.http.send(request)
            except httpx.TransportError:
                time.sleep(1)
                continue
            if response.status_code not in (429, 503, 504):
                return body_of(response)
            time.sleep(int(response.headers.get("Retry-After", "1")))
        return body_of(self.http.send(request))

    def search(self, path: str, resource_type: str, query: JSON) -> list[JSON]:
        """Returns the resources of one type that a search finds."""
        return resources(self.call("GET", path, params=query), resource_type)


def resources(bundle: JSON, resource_type: str) -> list[JSON]:
    """Returns a Bundle's resources of one type."""
    return [e["resource"] for e in bundle.get("entry", []) if e["resource"]["resourceType"] == resource_type]


def parameter(parameters: JSON, name: str) -> JSON:
    """Returns one parameter of a Parameters resource."""
    return next(p for p in parameters["parameter"] if p["name"] == name)


def new_message(file: str) -> JSON:
    """Reads an example message, and gives it new UUIDs and the current time."""
    new_ids: defaultdict[str, str] = defaultdict(lambda: str(uuid4()))
    text = re.sub(r"0d5e7a10-[-0-9]+", lambda old: new_ids[old[0]], Path(file).read_text())
    message: JSON = json.loads(text.replace("2027-01-01T09:00:00Z", datetime.now(UTC).isoformat(timespec="seconds")))
    return message


def new_prescription_id() -> str:
    """Returns a random prescription ID with its check character."""
    alphabet = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ+"
    start = f"{secrets.randbits(24):06X}-{PRACTICE:0>6}-{secrets.randbits(20):05X}"
    total = 0
    for character in start.replace("-", ""):
        total = (total + alphabet.index(character)) * 2 % 37
    return start + alphabet[(38 - total) % 37]


def print_records(clinician: Caller, patient: JSON) -> None:
    """Prints the sections of the patient's summary, and where other records are held."""
    subject = f"{NHS_NUMBER}|{patient['id']}"
    for current in clinician.search(f"{SUMMARIES}/DocumentReference", "DocumentReference", {"patient": subject}):
        query = {
            "composition.identifier": current["masterIdentifier"]["value"],
            "composition.subject:Patient.identifier": subject,
        }
        for summary in clinician.search(f"{SUMMARIES}/Bundle", "Composition", query):
            print("summary:", ", ".join(section["title"] for section in summary["section"]))
    for pointer in clinician.search(POINTERS, "DocumentReference", {"subject:identifier": subject}):
        print("pointer:", pointer["content"][0]["attachment"]["url"])


def sign(signed_info: bytes) -> bytes:
    """Returns the prescriber's XML signature. In production, a smartcard holds the key."""
    key = serialization.load_pem_private_key(Path("certs/prescriber.key").read_bytes(), password=None)
    if not isinstance(key, rsa.RSAPrivateKey):
        raise TypeError("prescriber.key is not an RSA key")
    signature = key.sign(signed_info, padding.PKCS1v15(), hashes.SHA256())
    certificate = ssl.PEM_cert_to_DER_cert(Path("certs/prescriber.pem").read_text())
    return (
        b'<Signature xmlns="http://www.w3.org/2000/09/xmldsig#">%b<SignatureValue>%b</SignatureValue>'
        b"<KeyInfo><X509Data><X509Certificate>%b</X509Certificate></X509Data></KeyInfo></Signature>"
    ) % (signed_info, b64encode(signature), b64encode(certificate))


def prescribe(prescriber: Caller, patient: JSON) -> str:
    """Signs and sends an order, and returns the prescription's ID."""
    prescription_id = new_prescription_id()
    order = new_message("order.json")
    resources(order, "MedicationRequest")[0]["groupIdentifier"]["value"] = prescription_id
    [subject] = resources(order, "Patient")
    subject["identifier"][0]["value"] = patient["id"]
    subject.update({field: patient[field] for field in ("name", "gender", "birthDate", "address")})

    prepared = prescriber.call("POST", f"{PRESCRIBING}/$prepare", json=order)
    signed_info = b64decode(parameter(prepared, "digest")["valueString"])
    signature = resources(order, "Provenance")[0]["signature"][0]
    signature["data"] = b64encode(sign(signed_info)).decode()
    signature["when"] = parameter(prepared, "timestamp")["valueString"]
    prescriber.call("POST", f"{PRESCRIBING}/$process-message", json=order)
    return prescription_id


def dispense(pharmacist: Caller, prescription_id: str) -> None:
    """Releases a prescription of one item, and reports that the item was handed over."""
    request = new_message("release.json")
    parameter(request, "group-identifier")["valueIdentifier"]["value"] = prescription_id
    release = pharmacist.call("POST", f"{DISPENSING}/Task/$release", json=request)
    passed = resources(parameter(release, "passedPrescriptions")["resource"], "Bundle")
    if not passed:
        raise RuntimeError("the prescriber's signature is invalid or untrusted")
    [item] = resources(passed[0], "MedicationRequest")
    [patient] = resources(passed[0], "Patient")
    subject = {"identifier": next(i for i in patient["identifier"] if i["system"] == NHS_NUMBER)}

    notification = new_message("notification.json")
    resources(notification, "MessageHeader")[0]["response"]["identifier"] = release["id"]
    [supply] = resources(notification, "MedicationDispense")
    common = {"subject": subject, "medicationCodeableConcept": item["medicationCodeableConcept"]}
    supply.update(common, quantity=item["dispenseRequest"]["quantity"])
    supply["contained"][0].update(common, identifier=item["identifier"], groupIdentifier=item["groupIdentifier"])
    pharmacist.call("POST", f"{DISPENSING}/$process-message", json=notification)


def call_mailbox(http: httpx.Client, method: str, path: str) -> JSON:
    """Sends a request to the mailbox, which needs a signature instead of a token."""
    password, shared_key = Path("mailbox.secrets").read_text().splitlines()
    prefix = f"{MAILBOX}:{uuid4()}:0"
    minute = datetime.now(UTC).strftime("%Y%m%d%H%M")
    signature = hmac.new(shared_key.encode(), f"{prefix}:{password}:{minute}".encode(), "sha256").hexdigest()
    headers = {"Authorization": f"NHSMESH {prefix}:{minute}:{signature}"}
    return body_of(http.request(method, f"/messageexchange/{MAILBOX}{path}", headers=headers))


def subscribe(application: Caller, patient: JSON) -> JSON:
    """Subscribes the mailbox to changes of the patient's details."""
    subscription = {
        "resourceType": "Subscription",
        "status": "requested",
        "reason": "Keep our copy current",
        "criteria": f"eventType=pds-record-change-2 AND nhsnumber='{patient['id']}'",
        "channel": {
            "type": "message",
            "endpoint": f"mesh://{MAILBOX}?workflow_id=CHANGES",
            "payload": "application/json",
        },
    }
    return application.call("POST", SUBSCRIPTIONS, json=subscription)


def change_email(clinician: Caller, patient: JSON) -> None:
    """Replaces the patient's email address, unless the record has changed since it was read."""
    email = patient["telecom"][0] | {"value": f"{secrets.token_hex(4)}@example.com"}
    headers = {"If-Match": f'W/"{patient["meta"]["versionId"]}"', "Content-Type": "application/json-patch+json"}
    patch = {"patches": [{"op": "replace", "path": "/telecom/0", "value": email}]}
    clinician.call("PATCH", f"{PATIENTS}/{patient['id']}", headers, json=patch)


def print_next_event(http: httpx.Client) -> None:
    """Waits for an event. It acknowledges the message last, so that a crash cannot lose it."""
    while not (waiting := call_mailbox(http, "GET", "/inbox")["messages"]):
        time.sleep(0.5)
    event = call_mailbox(http, "GET", f"/inbox/{waiting[0]}")
    print("event:", event["type"], event["subject"])
    call_mailbox(http, "PUT", f"/inbox/{waiting[0]}/status/acknowledged")


def main(url: str) -> None:
    """Runs every step against the node at url."""
    tls = ssl.create_default_context(cafile="certs/clients-ca.pem")
    tls.load_cert_chain("certs/gateway.pem", "certs/gateway.key")
    with httpx.Client(base_url=url, verify=tls, timeout=30) as http:
        prescriber = Caller(http, "prescriber.jwt")
        [patient] = prescriber.search(PATIENTS, "Patient", {"family": "Tarrant", "birthdate": "eq1979-05-08"})
        print("patient:", patient["id"])
        print_records(prescriber, patient)

        prescription_id = prescribe(prescriber, patient)
        pharmacist = Caller(http, "pharmacist.jwt")
        dispense(pharmacist, prescription_id)
        [task] = pharmacist.search(f"{DISPENSING}/Task", "Task", {"identifier": prescription_id})
        print("prescription:", task["businessStatus"]["coding"][0]["display"])

        application = Caller(http)
        subscription = subscribe(application, patient)
        change_email(prescriber, patient)
        print_next_event(http)
        application.call("DELETE", f"{SUBSCRIPTIONS}/{subscription['id']}")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(sys.argv[1])
