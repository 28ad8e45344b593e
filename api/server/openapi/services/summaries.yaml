tags: {Summaries: Summary records}
operations:
  UploadSummary: {answers: {schema: none}}
  SetPermission: {answers: {schema: none}}
  RaiseAlert: {answers: {schema: none}}
signatures:
  FindSummary: {response: Bundle, required: [patient]}
  GetSummary: {response: Bundle, required: [composition.identifier, "composition.subject:Patient.identifier"]}
  RaiseAlert: {request: AuditEvent}
  SetPermission: {request: Parameters, required: [NHSD-Session-URID]}
  UploadSummary: {request: Bundle}
examples:
  - name: upload-summary
    summary: Her first summary
    operation: UploadSummary
    as: user:clinician
    status: 201
    body: |
      {
        "resourceType": "Bundle", "type": "document", "timestamp": "{{today}}T00:00:00Z",
        "identifier": {"system": "https://tools.ietf.org/html/rfc4122", "value": "4B2D451C-62F7-46B4-84E6-1CEB95BD447E"},
        "entry": [
          {"fullUrl": "urn:uuid:2399d29d-b61e-4ba5-b682-4dd6b80469b8", "resource": {
            "resourceType": "Composition", "meta": {"lastUpdated": "{{today}}T00:00:00Z"}, "status": "final", "date": "{{today}}",
            "identifier": {"system": "https://tools.ietf.org/html/rfc4122", "value": "4B2D451C-62F7-46B4-84E6-1CEB95BD447E"},
            "type": {"coding": [{"system": "http://snomed.info/sct", "code": "196981000000101", "display": "General Practice Summary"}]},
            "category": [{"coding": [{"system": "http://snomed.info/sct", "code": "163171000000105", "display": "Care Professional Documentation"}]}],
            "subject": {"reference": "Patient/megan"}, "author": [{"reference": "PractitionerRole/gp"}], "title": "General Practice Summary",
            "section": [{"title": "Allergies and Adverse Reactions", "text": {"status": "generated", "div": "<div xmlns=\"http://www.w3.org/1999/xhtml\">Latex</div>"}}]
          }},
          {"fullUrl": "urn:uuid:83c26c8f-ee72-4534-8891-0136972b2106", "resource": {
            "resourceType": "PractitionerRole", "id": "gp", "identifier": [{"system": "http://fhir.nhs.net/Id/sds-role-profile-id", "value": "555254240100"}]
          }},
          {"fullUrl": "urn:uuid:5f0c8a3e-7d21-4b6a-9e55-0c1d2e3f4a5b", "resource": {
            "resourceType": "Patient", "id": "megan", "identifier": [{"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}]
          }}
        ]
      }
  - {name: find-summary, summary: Find hers, operation: FindSummary, as: user:clinician, parameters: {patient: "https://fhir.nhs.uk/Id/nhs-number|9993997404"}}
  - name: get-summary
    summary: Read it
    operation: GetSummary
    as: user:clinician
    parameters: {composition.identifier: 4B2D451C-62F7-46B4-84E6-1CEB95BD447E, "composition.subject:Patient.identifier": "https://fhir.nhs.uk/Id/nhs-number|9993997404"}
  - name: raise-alert
    summary: It was read in an emergency
    operation: RaiseAlert
    as: user:clinician
    status: 201
    body: |
      {
        "resourceType": "AuditEvent", "id": "example",
        "extension": [{"url": "https://fhir.nhs.uk/StructureDefinition/Extension-SCR-NotificationMessage", "valueString": "Alert"}],
        "type": {"system": "https://fhir.nhs.uk/CodeSystem/SCR-AlertType", "code": "2"},
        "subtype": [{"system": "https://fhir.nhs.uk/CodeSystem/SCR-AlertReason", "code": "5", "display": "Access made in an emergency"}],
        "recorded": "{{today}}T00:00:00Z",
        "agent": [
          {"who": {"identifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}}, "requestor": false},
          {"who": {"identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "A83008"}}, "requestor": false},
          {
            "who": {"identifier": {"system": "https://fhir.nhs.uk/Id/sds-user-id", "value": "555254239107"}}, "requestor": false,
            "role": [{"coding": [{"code": "R0260"}]}]
          }
        ],
        "entity": [{"what": {"identifier": {"value": "1"}}}]
      }
  - name: set-permission
    summary: She wants to be asked each time
    operation: SetPermission
    as: user:clinician
    parameters: {NHSD-Session-URID: "555254240100"}
    status: 201
    body: |
      {"resourceType": "Parameters", "parameter": [{"name": "setPermissions", "part": [
        {"name": "nhsNumber", "valueString": "9993997404"},
        {"name": "permissionCode", "valueCoding": {"system": "https://fhir.nhs.uk/CodeSystem/SCR-ACSPermission", "code": "Ask"}}
      ]}]}
