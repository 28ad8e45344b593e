tags: {Prescriptions: Prescriptions}
defaults:
  reads: {types: [application/fhir+json, application/json]}
operations:
  DescribeTracker:
    route: GET /clinical-prescription-tracker/metadata
    summary: Read the clinical tracker's CapabilityStatement.
    security: none
  DescribePrescriptions: {security: none}
  FindPrescriptions: &tracker
    parameters:
      - {name: nhsd-organization-uuid, in: header, required: true, example: A83008, description: The user's organisation.}
      - {name: nhsd-session-jobrole, in: header, required: true, example: "S8000:G8000:R8000", description: The user's job role.}
  ViewPrescription: *tracker
  ProcessMessage: {refuses: {schema: OperationOutcome | Bundle}} # a cancellation is rejected with a message
  UpdateStatus: {also: [200]} # a bundle without entries
signatures:
  DescribePrescriptions: {response: CapabilityStatement}
  DescribeTracker: {response: CapabilityStatement}
  FindPrescriptions: {response: Bundle}
  PrepareOrder: {request: Bundle, response: Parameters}
  ProcessMessage: {request: Bundle, response: Bundle | OperationOutcome}
  ReleasePrescriptions: {request: Parameters, response: Parameters | OperationOutcome}
  SendClaim: {request: Claim, response: OperationOutcome}
  SendTask: {request: Task | Bundle, statuses: {200: OperationOutcome, 201: Bundle}}
  TrackPrescriptions: {response: Bundle}
  UpdateStatus: {request: Bundle, response: Bundle}
  ValidateMessage: {request: AnyResource, response: OperationOutcome}
  VerifySignature: {request: Bundle, response: Parameters}
  ViewPrescription: {response: Bundle}
examples:
  - {name: describe-tracker, summary: The CapabilityStatement, operation: DescribeTracker}
  - {name: describe-prescriptions, summary: The CapabilityStatement, operation: DescribePrescriptions}
  - name: order
    summary: Order amoxicillin. The sandbox takes any signature
    operation: ProcessMessage
    as: user:prescriber
    body: |
      {
        "resourceType": "Bundle", "id": "11111111-1111-4111-8111-000000000001",
        "identifier": {"system": "https://tools.ietf.org/html/rfc4122", "value": "11111111-1111-4111-8111-000000000001"}, "type": "message",
        "entry": [
          {
            "fullUrl": "urn:uuid:11111111-1111-4111-8111-000000000002",
            "resource": {
              "resourceType": "MessageHeader", "eventCoding": {"system": "https://fhir.nhs.uk/CodeSystem/message-event", "code": "prescription-order"},
              "sender": {"identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "A83008"}},
              "source": {"endpoint": "https://directory.spineservices.nhs.uk/STU3/Organization/A83008"},
              "focus": [{"reference": "urn:uuid:11111111-1111-4111-8111-000000000003"}]
            }
          },
          {
            "fullUrl": "urn:uuid:11111111-1111-4111-8111-000000000003",
            "resource": {
              "resourceType": "MedicationRequest",
              "extension": [{
                "url": "https://fhir.nhs.uk/StructureDefinition/Extension-DM-PrescriptionType",
                "valueCoding": {"system": "https://fhir.nhs.uk/CodeSystem/prescription-type", "code": "0101"}
              }],
              "identifier": [{"system": "https://fhir.nhs.uk/Id/prescription-order-item-number", "value": "11111111-1111-4111-8111-000000000003"}],
              "status": "active", "intent": "order",
              "category": [{"coding": [{"system": "http://terminology.hl7.org/CodeSystem/medicationrequest-category", "code": "community"}]}],
              "medicationCodeableConcept": {
                "coding": [{"system": "http://snomed.info/sct", "code": "39732311000001104", "display": "Amoxicillin 250mg capsules"}]
              },
              "subject": {"reference": "urn:uuid:11111111-1111-4111-8111-000000000005"}, "authoredOn": "{{today}}T00:00:00Z",
              "requester": {"reference": "urn:uuid:11111111-1111-4111-8111-000000000006"},
              "groupIdentifier": {
                "system": "https://fhir.nhs.uk/Id/prescription-order-number", "value": "24F5DA-A83008-7EFE6Z",
                "extension": [{
                  "url": "https://fhir.nhs.uk/StructureDefinition/Extension-DM-PrescriptionId",
                  "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/prescription", "value": "11111111-1111-4111-8111-000000000007"}
                }]
              },
              "courseOfTherapyType": {"coding": [{"system": "http://terminology.hl7.org/CodeSystem/medicationrequest-course-of-therapy", "code": "acute"}]},
              "dosageInstruction": [{"text": "2 times a day for 10 days"}],
              "dispenseRequest": {
                "extension": [{
                  "url": "https://fhir.nhs.uk/StructureDefinition/Extension-DM-PerformerSiteType",
                  "valueCoding": {"system": "https://fhir.nhs.uk/CodeSystem/dispensing-site-preference", "code": "P1"}
                }],
                "validityPeriod": {"start": "{{today}}"},
                "quantity": {"value": 20, "unit": "tablet", "system": "http://snomed.info/sct", "code": "428673006"},
                "expectedSupplyDuration": {"value": 28, "unit": "day", "system": "http://unitsofmeasure.org", "code": "d"},
                "performer": {"identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "VNE51"}}
              },
              "substitution": {"allowedBoolean": false}
            }
          },
          {
            "fullUrl": "urn:uuid:11111111-1111-4111-8111-000000000005",
            "resource": {
              "resourceType": "Patient", "identifier": [{"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}],
              "name": [{"use": "usual", "family": "Kenworth", "given": ["Megan"]}], "gender": "female", "birthDate": "1987-10-21",
              "address": [{"use": "home", "line": ["10 HEATHFIELD"], "postalCode": "BD17 0EF"}],
              "generalPractitioner": [{"identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "A83008"}}]
            }
          },
          {
            "fullUrl": "urn:uuid:11111111-1111-4111-8111-000000000006",
            "resource": {
              "resourceType": "PractitionerRole", "identifier": [{"system": "https://fhir.nhs.uk/Id/sds-role-profile-id", "value": "200102238987"}],
              "practitioner": {"reference": "urn:uuid:11111111-1111-4111-8111-000000000008"},
              "organization": {"reference": "urn:uuid:11111111-1111-4111-8111-000000000009"},
              "code": [{"coding": [{"system": "https://fhir.nhs.uk/CodeSystem/NHSDigital-SDS-JobRoleCode", "code": "S8000:G8000:R8000"}]}],
              "telecom": [{"system": "phone", "use": "work", "value": "01234567890"}]
            }
          },
          {
            "fullUrl": "urn:uuid:11111111-1111-4111-8111-000000000008",
            "resource": {
              "resourceType": "Practitioner",
              "identifier": [
                {"system": "https://fhir.nhs.uk/Id/sds-user-id", "value": "555086689106"},
                {"system": "https://fhir.hl7.org.uk/Id/gmc-number", "value": "6095103"},
                {"system": "https://fhir.hl7.org.uk/Id/din-number", "value": "977677"}
              ],
              "name": [{"family": "BOIN", "given": ["C"], "prefix": ["DR"]}]
            }
          },
          {
            "fullUrl": "urn:uuid:11111111-1111-4111-8111-000000000009",
            "resource": {
              "resourceType": "Organization", "identifier": [{"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "A83008"}],
              "type": [{"coding": [{"system": "https://fhir.nhs.uk/CodeSystem/organisation-role", "code": "76", "display": "GP PRACTICE"}]}],
              "name": "HALLGARTH SURGERY", "telecom": [{"system": "phone", "use": "work", "value": "0115 9737320"}],
              "address": [{"use": "work", "line": ["CHEAPSIDE"], "city": "SHILDON", "postalCode": "DL4 2HP"}],
              "partOf": {"identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "84H"}}
            }
          },
          {
            "fullUrl": "urn:uuid:11111111-1111-4111-8111-000000000010",
            "resource": {
              "resourceType": "Provenance", "target": [{"reference": "urn:uuid:11111111-1111-4111-8111-000000000003"}], "recorded": "{{today}}T00:00:00Z",
              "agent": [{"who": {"reference": "urn:uuid:11111111-1111-4111-8111-000000000006"}}],
              "signature": [{
                "type": [{"system": "urn:iso-astm:E1762-95:2013", "code": "1.2.840.10065.1.12.1.1"}], "when": "{{today}}T00:00:00Z",
                "who": {"reference": "urn:uuid:11111111-1111-4111-8111-000000000006"}, "data": "c2lnbmF0dXJl"
              }]
            }
          }
        ]
      }
  - {name: prepare-order, summary: Get its digest, operation: PrepareOrder, as: user:prescriber, bodyOf: order}
  - {name: validate-order, summary: Check the order, operation: ValidateMessage, as: user:prescriber, bodyOf: order}
  - {name: verify-signature, summary: Check its signature, operation: VerifySignature, as: user:dispenser, bodyOf: order}
  - name: release
    summary: The pharmacy takes it
    operation: ReleasePrescriptions
    path: /$release
    as: user:dispenser
    body: |
      {
        "resourceType": "Parameters", "id": "7c1f0a52-3b6e-4d18-9a40-5e2d8c6b0002",
        "parameter": [
          {"name": "group-identifier", "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/prescription-order-number", "value": "24F5DA-A83008-7EFE6Z"}},
          {
            "name": "owner",
            "resource": {
              "resourceType": "Organization", "id": "organization",
              "identifier": [{"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "VNE51"}], "active": true,
              "type": [{"coding": [{"system": "https://fhir.nhs.uk/CodeSystem/organisation-role", "code": "182", "display": "PHARMACY"}]}],
              "name": "The Simple Pharmacy", "address": [{"use": "work", "line": ["17 Austhorpe Road"], "city": "Leeds", "postalCode": "LS15 8BA"}],
              "telecom": [{"system": "phone", "use": "work", "value": "0113 3180277"}]
            }
          },
          {"name": "status", "valueCode": "accepted"},
          {
            "name": "agent",
            "resource": {
              "resourceType": "PractitionerRole", "identifier": [{"system": "https://fhir.nhs.uk/Id/sds-role-profile-id", "value": "555086415105"}],
              "practitioner": {"identifier": {"system": "https://fhir.nhs.uk/Id/sds-user-id", "value": "3415870201"}},
              "code": [{"coding": [{"system": "https://fhir.nhs.uk/CodeSystem/NHSDigital-SDS-JobRoleCode", "code": "S8000:G8000:R8000"}]}],
              "telecom": [{"system": "phone", "value": "02380798431", "use": "work"}]
            }
          }
        ]
      }
  - name: return
    summary: The pharmacy gives it back
    operation: SendTask
    as: user:dispenser
    body: |
      {
        "resourceType": "Task", "id": "7c1f0a52-3b6e-4d18-9a40-5e2d8c6b0003",
        "contained": [
          {
            "resourceType": "PractitionerRole", "id": "requester",
            "identifier": [{"system": "https://fhir.nhs.uk/Id/sds-role-profile-id", "value": "641555508105"}],
            "practitioner": {"identifier": {"system": "https://fhir.nhs.uk/Id/sds-user-id", "value": "7654321"}},
            "organization": {"reference": "#organization"},
            "code": [{"coding": [{"system": "https://fhir.nhs.uk/CodeSystem/NHSDigital-SDS-JobRoleCode", "code": "S8000:G8000:R8000"}]}],
            "telecom": [{"system": "phone", "value": "01234567890"}]
          },
          {
            "resourceType": "Organization", "id": "organization",
            "identifier": [{"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "VNE51"}], "name": "The Simple Pharmacy",
            "type": [{"coding": [{"system": "https://fhir.nhs.uk/CodeSystem/organisation-role", "code": "182"}]}]
          }
        ],
        "identifier": [{"system": "https://tools.ietf.org/html/rfc4122", "value": "7c1f0a52-3b6e-4d18-9a40-5e2d8c6b0003"}], "status": "rejected",
        "statusReason": {"coding": [{"system": "https://fhir.nhs.uk/CodeSystem/EPS-task-dispense-return-status-reason", "code": "0003"}]}, "intent": "order",
        "code": {"coding": [{"system": "http://hl7.org/fhir/CodeSystem/task-code", "code": "fulfill"}]},
        "groupIdentifier": {"system": "https://fhir.nhs.uk/Id/prescription-order-number", "value": "24F5DA-A83008-7EFE6Z"},
        "focus": {"type": "Bundle", "identifier": {"system": "https://tools.ietf.org/html/rfc4122", "value": "7c1f0a52-3b6e-4d18-9a40-5e2d8c6b0002"}},
        "for": {"identifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}}, "authoredOn": "{{today}}T00:00:00Z",
        "requester": {"reference": "#requester"}, "owner": {"identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "VNE51"}},
        "reasonCode": {"coding": [{"system": "http://snomed.info/sct", "code": "33633005"}]}
      }
  - {name: release-again, summary: The pharmacy takes it again, operation: ReleasePrescriptions, path: /$release, as: user:dispenser, bodyOf: release}
  - name: release-unattended
    summary: The pharmacy's system asks for any other nominated prescriptions
    operation: ReleasePrescriptions
    path: /$release-unattended
    as: app:dispensing
    body: |
      {
        "resourceType": "Parameters",
        "parameter": [
          {
            "name": "owner",
            "resource": {
              "resourceType": "Organization", "name": "The Simple Pharmacy",
              "identifier": [{"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "VNE51"}]
            }
          },
          {"name": "status", "valueCode": "accepted"}
        ]
      }
  - name: update-status
    summary: It is ready to collect
    operation: UpdateStatus
    as: app:dispensing
    status: 201
    body: |
      {
        "resourceType": "Bundle", "type": "transaction",
        "entry": [{
          "fullUrl": "urn:uuid:4d70678c-81e4-4ff4-8c67-17596fd0aa46",
          "resource": {
            "resourceType": "Task", "id": "4d70678c-81e4-4ff4-8c67-17596fd0aa46",
            "basedOn": [{"identifier": {"system": "https://fhir.nhs.uk/Id/prescription-order-number", "value": "24F5DA-A83008-7EFE6Z"}}],
            "status": "in-progress",
            "businessStatus": {"coding": [{"system": "https://fhir.nhs.uk/CodeSystem/task-businessStatus-nppt", "code": "Ready to Collect"}]},
            "intent": "order",
            "focus": {"identifier": {"system": "https://fhir.nhs.uk/Id/prescription-order-item-number", "value": "11111111-1111-4111-8111-000000000003"}},
            "for": {"identifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}}, "lastModified": "{{today}}T00:00:00Z",
            "owner": {"identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "VNE51"}}
          },
          "request": {"method": "POST", "url": "Task"}
        }]
      }
  - name: dispense
    summary: It was handed over
    operation: ProcessMessage
    as: user:dispenser
    body: |
      {
        "resourceType": "Bundle", "id": "7c1f0a52-3b6e-4d18-9a40-5e2d8c6b0004",
        "identifier": {"system": "https://tools.ietf.org/html/rfc4122", "value": "7c1f0a52-3b6e-4d18-9a40-5e2d8c6b0004"}, "type": "message",
        "timestamp": "{{today}}T00:00:00Z",
        "entry": [
          {
            "fullUrl": "urn:uuid:11111111-1111-4111-8111-000000000012",
            "resource": {
              "resourceType": "MessageHeader", "eventCoding": {"system": "https://fhir.nhs.uk/CodeSystem/message-event", "code": "dispense-notification"},
              "sender": {"identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "VNE51"}},
              "source": {"endpoint": "https://directory.spineservices.nhs.uk/STU3/Organization/VNE51"},
              "reason": {"coding": [{"system": "https://fhir.nhs.uk/CodeSystem/message-reason-prescription", "code": "notification"}]},
              "response": {"identifier": "7c1f0a52-3b6e-4d18-9a40-5e2d8c6b0002", "code": "ok"},
              "focus": [{"reference": "urn:uuid:11111111-1111-4111-8111-000000000013"}]
            }
          },
          {
            "fullUrl": "urn:uuid:11111111-1111-4111-8111-000000000013",
            "resource": {
              "resourceType": "MedicationDispense",
              "contained": [
                {
                  "resourceType": "PractitionerRole", "id": "performer",
                  "identifier": [{"system": "https://fhir.nhs.uk/Id/sds-role-profile-id", "value": "741555508105"}],
                  "code": [{"coding": [{"system": "https://fhir.nhs.uk/CodeSystem/NHSDigital-SDS-JobRoleCode", "code": "S8000:G8000:R8000"}]}],
                  "practitioner": {"identifier": {"system": "https://fhir.nhs.uk/Id/sds-user-id", "value": "7654321"}, "display": "Mr Peter Potion"},
                  "organization": {"reference": "urn:uuid:11111111-1111-4111-8111-000000000015"},
                  "telecom": [{"system": "phone", "use": "work", "value": "0532567890"}]
                },
                {
                  "resourceType": "MedicationRequest",
                  "extension": [
                    {
                      "url": "https://fhir.nhs.uk/StructureDefinition/Extension-DM-PrescriptionType",
                      "valueCoding": {"system": "https://fhir.nhs.uk/CodeSystem/prescription-type", "code": "0101"}
                    },
                    {
                      "url": "https://fhir.nhs.uk/StructureDefinition/Extension-EPS-DispensingInformation",
                      "extension": [{
                        "url": "dispenseStatus", "valueCoding": {"system": "https://fhir.nhs.uk/CodeSystem/medicationdispense-type", "code": "0008"}
                      }]
                    }
                  ],
                  "identifier": [{"system": "https://fhir.nhs.uk/Id/prescription-order-item-number", "value": "11111111-1111-4111-8111-000000000003"}],
                  "status": "active", "intent": "order",
                  "category": [{"coding": [{"system": "http://terminology.hl7.org/CodeSystem/medicationrequest-category", "code": "community"}]}],
                  "medicationCodeableConcept": {
                    "coding": [{"system": "http://snomed.info/sct", "code": "39732311000001104", "display": "Amoxicillin 250mg capsules"}]
                  },
                  "subject": {"identifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}}, "authoredOn": "{{today}}T00:00:00Z",
                  "requester": {"identifier": {"system": "https://fhir.nhs.uk/Id/sds-role-profile-id", "value": "200102238987"}},
                  "groupIdentifier": {
                    "system": "https://fhir.nhs.uk/Id/prescription-order-number", "value": "24F5DA-A83008-7EFE6Z",
                    "extension": [{
                      "url": "https://fhir.nhs.uk/StructureDefinition/Extension-DM-PrescriptionId",
                      "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/prescription", "value": "11111111-1111-4111-8111-000000000007"}
                    }]
                  },
                  "courseOfTherapyType": {
                    "coding": [{"system": "http://terminology.hl7.org/CodeSystem/medicationrequest-course-of-therapy", "code": "acute"}]
                  },
                  "dosageInstruction": [{"text": "2 times a day for 10 days"}],
                  "dispenseRequest": {
                    "extension": [{
                      "url": "https://fhir.nhs.uk/StructureDefinition/Extension-DM-PerformerSiteType",
                      "valueCoding": {"system": "https://fhir.nhs.uk/CodeSystem/dispensing-site-preference", "code": "P1"}
                    }],
                    "validityPeriod": {"start": "{{today}}"},
                    "quantity": {"value": 20, "unit": "tablet", "system": "http://snomed.info/sct", "code": "428673006"},
                    "expectedSupplyDuration": {"value": 28, "unit": "day", "system": "http://unitsofmeasure.org", "code": "d"},
                    "performer": {"identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "VNE51"}}
                  },
                  "substitution": {"allowedBoolean": false}, "id": "m1"
                }
              ],
              "extension": [{
                "url": "https://fhir.nhs.uk/StructureDefinition/Extension-EPS-TaskBusinessStatus",
                "valueCoding": {"system": "https://fhir.nhs.uk/CodeSystem/EPS-task-business-status", "code": "0006"}
              }],
              "identifier": [{"system": "https://fhir.nhs.uk/Id/prescription-dispense-item-number", "value": "11111111-1111-4111-8111-000000000016"}],
              "status": "completed",
              "medicationCodeableConcept": {
                "coding": [{"system": "http://snomed.info/sct", "code": "39732311000001104", "display": "Amoxicillin 250mg capsules"}]
              },
              "subject": {"type": "Patient", "identifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}},
              "performer": [{"actor": {"reference": "#performer"}}], "authorizingPrescription": [{"reference": "#m1"}],
              "type": {"coding": [{"system": "https://fhir.nhs.uk/CodeSystem/medicationdispense-type", "code": "0001"}]},
              "quantity": {"value": 20, "unit": "tablet", "system": "http://snomed.info/sct", "code": "428673006"}, "whenHandedOver": "{{today}}T00:00:00Z",
              "dosageInstruction": [{"text": "2 times a day"}]
            }
          },
          {
            "fullUrl": "urn:uuid:11111111-1111-4111-8111-000000000015",
            "resource": {
              "resourceType": "Organization",
              "extension": [{
                "url": "https://fhir.nhs.uk/StructureDefinition/Extension-ODS-OrganisationRelationships",
                "extension": [{
                  "url": "reimbursementAuthority", "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "T1450"}
                }]
              }],
              "identifier": [{"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "VNE51"}], "active": true,
              "type": [{"coding": [{"system": "https://fhir.nhs.uk/CodeSystem/organisation-role", "code": "182", "display": "PHARMACY"}]}],
              "name": "The Simple Pharmacy", "telecom": [{"system": "phone", "use": "work", "value": "0113 3180277"}],
              "address": [{"use": "work", "line": ["17 Austhorpe Road"], "city": "Leeds", "postalCode": "LS15 8BA"}]
            }
          }
        ]
      }
  - name: claim
    summary: The pharmacy claims for it
    operation: SendClaim
    as: user:dispenser
    body: |
      {
        "resourceType": "Claim",
        "contained": [
          {
            "resourceType": "PractitionerRole", "id": "provider",
            "identifier": [{"system": "https://fhir.nhs.uk/Id/sds-role-profile-id", "value": "454567759542"}],
            "code": [{"coding": [{"system": "https://fhir.nhs.uk/CodeSystem/NHSDigital-SDS-JobRoleCode", "code": "S8000:G8000:R8000"}]}],
            "practitioner": {"identifier": {"system": "https://fhir.nhs.uk/Id/sds-user-id", "value": "7654321"}},
            "organization": {"reference": "#organisation"}, "telecom": [{"system": "phone", "value": "0532567890"}]
          },
          {
            "resourceType": "Organization", "id": "organisation",
            "identifier": [{"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "VNE51"}], "name": "The Simple Pharmacy",
            "type": [{"coding": [{"system": "https://fhir.nhs.uk/CodeSystem/organisation-role", "code": "182"}]}]
          }
        ],
        "created": "{{today}}T00:00:00Z", "identifier": [{"system": "https://tools.ietf.org/html/rfc4122", "value": "7c1f0a52-3b6e-4d18-9a40-5e2d8c6b0005"}],
        "status": "active", "type": {"coding": [{"system": "http://terminology.hl7.org/CodeSystem/claim-type", "code": "pharmacy"}]}, "use": "claim",
        "patient": {"identifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}}, "provider": {"reference": "#provider"},
        "priority": {"coding": [{"system": "http://terminology.hl7.org/CodeSystem/processpriority", "code": "normal"}]},
        "insurance": [{
          "sequence": 1, "focal": true, "coverage": {"identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "T1450"}}
        }],
        "payee": {
          "type": {"coding": [{"system": "http://terminology.hl7.org/CodeSystem/payeetype", "code": "provider"}]}, "party": {"reference": "#organisation"}
        },
        "prescription": {
          "extension": [{
            "url": "https://fhir.nhs.uk/StructureDefinition/Extension-DM-GroupIdentifier",
            "extension": [
              {"url": "shortForm", "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/prescription-order-number", "value": "24F5DA-A83008-7EFE6Z"}},
              {"url": "UUID", "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/prescription", "value": "11111111-1111-4111-8111-000000000007"}}
            ]
          }]
        },
        "item": [{
          "extension": [{
            "url": "https://fhir.nhs.uk/StructureDefinition/Extension-EPS-TaskBusinessStatus",
            "valueCoding": {"system": "https://fhir.nhs.uk/CodeSystem/EPS-task-business-status", "code": "0006"}
          }],
          "sequence": 1, "productOrService": {"coding": [{"system": "http://snomed.info/sct", "code": "16076005"}]},
          "programCode": [
            {"coding": [{"system": "https://fhir.nhs.uk/CodeSystem/prescription-charge-exemption", "code": "0001"}]},
            {"coding": [{"system": "https://fhir.nhs.uk/CodeSystem/DM-exemption-evidence", "code": "no-evidence-seen"}]}
          ],
          "detail": [{
            "extension": [
              {
                "url": "https://fhir.nhs.uk/StructureDefinition/Extension-ClaimSequenceIdentifier",
                "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/claim-sequence-identifier", "value": "11111111-1111-4111-8111-000000000018"}
              },
              {
                "url": "https://fhir.nhs.uk/StructureDefinition/Extension-ClaimMedicationRequestReference",
                "valueReference": {
                  "identifier": {"system": "https://fhir.nhs.uk/Id/prescription-order-item-number", "value": "11111111-1111-4111-8111-000000000003"}
                }
              }
            ],
            "sequence": 1, "productOrService": {"coding": [{"system": "http://snomed.info/sct", "code": "39732311000001104"}]},
            "modifier": [{"coding": [{"system": "https://fhir.nhs.uk/CodeSystem/medicationdispense-type", "code": "0001"}]}],
            "programCode": [
              {"coding": [{"system": "https://fhir.nhs.uk/CodeSystem/DM-prescription-charge", "code": "paid-once", "display": "Paid Once"}]},
              {
                "coding": [{
                  "system": "https://fhir.nhs.uk/CodeSystem/medicationdispense-endorsement", "code": "NDEC", "display": "No Dispenser Endorsement Code"
                }]
              }
            ],
            "quantity": {"value": 20, "unit": "tablet", "system": "http://snomed.info/sct", "code": "428673006"},
            "subDetail": [{
              "sequence": 1, "productOrService": {"coding": [{"system": "http://snomed.info/sct", "code": "39732311000001104"}]},
              "quantity": {"value": 20, "unit": "tablet", "system": "http://snomed.info/sct", "code": "428673006"}
            }]
          }]
        }]
      }
  - {name: track-prescriptions, summary: By its id, operation: TrackPrescriptions, as: user:dispenser, parameters: {identifier: 24F5DA-A83008-7EFE6Z}}
  - {name: find-prescriptions, summary: Of Megan Kenworth, operation: FindPrescriptions, as: user:clinician, parameters: {nhsNumber: "9993997404"}}
  - {name: view-prescription, summary: With its history, operation: ViewPrescription, as: user:clinician, parameters: {id: 24F5DA-A83008-7EFE6Z, issueNumber: "1"}}
