tags: {Identity: Identity}
defaults:
  reads: {types: [application/fhir+json, application/json]}
signatures:
  FindIdentityLink: {request: Parameters, response: Parameters}
  GiveNewIdentity: {request: Parameters, statuses: {200: Parameters, 202: Parameters}}
  InvalidatePatient: {request: Parameters, statuses: {200: Parameters, 202: Parameters}}
  ListReviewItems: {request: Parameters, response: Parameters}
  MarkNotDuplicate: {request: Parameters, statuses: {200: Parameters, 202: Parameters}}
  MergePatients: {request: Parameters, statuses: {200: Parameters, 202: Parameters}}
  ReadIdentityOperation: {statuses: {200: Parameters, 202: Parameters}}
  RestrictPatient: {request: Parameters, statuses: {200: Parameters, 202: Parameters}}
  ReviewItems: {request: Parameters, statuses: {200: Parameters, 202: Parameters}}
  UnlinkPatient: {request: Parameters, statuses: {200: Parameters, 202: Parameters}}
  UnmergePatient: {request: Parameters, statuses: {200: Parameters, 202: Parameters}}
examples:
  - name: preview-merge
    summary: Show what a merge would do
    operation: MergePatients
    as: user:backoffice
    body: |
      {"resourceType": "Parameters", "parameter": [
        {"name": "source-patient-identifier", "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993598976"}},
        {"name": "target-patient-identifier", "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9997197925"}},
        {"name": "preview", "valueBoolean": true}
      ]}
  - name: merge-patients
    summary: Merge a duplicate, and give the survivor its phone number
    operation: MergePatients
    as: user:backoffice
    gives: {THE-ID: "header:Content-Location"}
    body: |
      {"resourceType": "Parameters", "parameter": [
        {"name": "source-patient-identifier", "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993598976"}},
        {"name": "target-patient-identifier", "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9997197925"}},
        {"name": "result-patient", "resource": {"resourceType": "Patient", "telecom": [{"system": "phone", "use": "home", "value": "01632960123"}]}},
        {"name": "reason", "valueString": "Case 1041"}
      ]}
  - {name: read-identity-operation, summary: The status of the merge, operation: ReadIdentityOperation, as: user:backoffice, parameters: {id: THE-ID}}
  - name: unmerge-patient
    summary: They were two people
    operation: UnmergePatient
    as: user:backoffice
    body: |
      {"resourceType": "Parameters", "parameter": [
        {"name": "patient-identifier", "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993598976"}},
        {"name": "survivor-details", "resource": {"resourceType": "Patient", "telecom": [{"system": "phone", "use": "home", "value": "01632960456"}]}},
        {"name": "reason", "valueString": "Case 1042"}
      ]}
  - name: list-review-items
    summary: List what was written during the merge
    operation: ListReviewItems
    as: user:backoffice
    gives: {THE-REFERENCE: parameter.0.part.0.valueString}
    body: |
      {"resourceType": "Parameters", "parameter": [
        {"name": "patient-identifier", "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993598976"}},
        {"name": "reason", "valueString": "Case 1042"}
      ]}
  - name: review-items
    summary: Mark one record as reviewed
    operation: ReviewItems
    as: user:backoffice
    body: |
      {"resourceType": "Parameters", "parameter": [
        {"name": "patient-identifier", "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993598976"}},
        {"name": "item", "part": [{"name": "reference", "valueString": "THE-REFERENCE"}, {"name": "decision", "valueCode": "reviewed"}]},
        {"name": "reason", "valueString": "Case 1042"}
      ]}
  - name: mark-not-duplicate
    summary: Record that they are different people
    operation: MarkNotDuplicate
    as: user:backoffice
    body: |
      {"resourceType": "Parameters", "parameter": [
        {"name": "patient-identifier", "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993598976"}},
        {"name": "other-patient-identifier", "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9997197925"}},
        {"name": "reason", "valueString": "Case 1042"}
      ]}
  - name: restrict-patient
    summary: Restrict a record
    operation: RestrictPatient
    as: user:backoffice
    body: |
      {"resourceType": "Parameters", "parameter": [
        {"name": "patient-identifier", "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993598976"}},
        {"name": "confidentiality", "valueCode": "R"},
        {"name": "reason", "valueString": "Case 1043"}
      ]}
  - name: preview-invalidation
    summary: Check that a number can be invalidated
    operation: InvalidatePatient
    as: user:backoffice
    body: |
      {"resourceType": "Parameters", "parameter": [
        {"name": "patient-identifier", "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993598976"}},
        {"name": "preview", "valueBoolean": true}
      ]}
  - name: give-new-identity
    summary: A change of gender
    operation: GiveNewIdentity
    as: user:backoffice
    body: |
      {"resourceType": "Parameters", "parameter": [
        {"name": "patient-identifier", "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993598976"}},
        {"name": "cause", "valueCode": "gender-change"},
        {"name": "patient-details", "resource": {"resourceType": "Patient", "gender": "female", "name": [{"use": "usual", "family": "Thorne", "given": ["Maya"]}]}},
        {"name": "reason", "valueString": "Case 1044"}
      ]}
  - name: find-identity-link
    summary: Look up the new identity
    operation: FindIdentityLink
    as: user:backoffice
    body: |
      {"resourceType": "Parameters", "parameter": [
        {"name": "patient-identifier", "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993598976"}},
        {"name": "reason", "valueString": "Case 1045"}
      ]}
  - name: unlink-patient
    summary: Remove a wrong mother from the baby of the example register-birth
    operation: UnlinkPatient
    as: user:backoffice
    body: |
      {"resourceType": "Parameters", "parameter": [
        {"name": "patient-identifier", "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "THE-BABY"}},
        {"name": "other-patient-identifier", "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}},
        {"name": "reason", "valueString": "Case 1046"}
      ]}
