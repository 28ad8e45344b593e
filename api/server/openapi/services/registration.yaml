tags: {PracticeRegistration: GP registration}
defaults:
  reads: {types: [application/fhir+json, application/json]}
operations:
  UpdateRegistrationTask:
    headers: {ETag: The new version.}
    parameters:
      - {name: If-Match, in: header, required: true, example: 'W/"1"', description: The version that is replaced.}
signatures:
  CreateRegistrationTask: {request: Task, response: Task}
  ReadRegistrationTask: {response: Task}
  SearchRegistrationTasks: {response: Bundle}
  UpdateRegistrationTask: {request: Task, response: Task}
examples:
  - name: apply-to-practice
    summary: Megan Kenworth applies to a practice from her new address
    operation: CreateRegistrationTask
    as: patient-access:9993997404
    status: 201
    gives: {THE-ID: "header:Location"}
    body: |
      {
        "resourceType": "Task",
        "status": "requested",
        "intent": "order",
        "code": {"coding": [{"system": "urn:vertebra:task", "code": "gp-registration"}]},
        "for": {"identifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}},
        "owner": {"identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "A83008"}},
        "input": [{
          "type": {"text": "address"},
          "valueAddress": {"line": ["4 Wharf Lane", "Leeds"], "postalCode": "LS7 4QT"}
        }]
      }
  - name: registration-work-list
    summary: The practice lists its open applications
    operation: SearchRegistrationTasks
    as: user:clinician
    parameters: {"owner:identifier": "https://fhir.nhs.uk/Id/ods-organization-code|A83008", status: requested}
  - name: read-application
    summary: Read the application
    operation: ReadRegistrationTask
    as: user:clinician
    parameters: {id: THE-ID}
  - name: cancel-application
    summary: She withdraws it
    operation: UpdateRegistrationTask
    as: patient-access:9993997404
    parameters: {id: THE-ID}
    body: |
      {"resourceType": "Task", "status": "cancelled"}
