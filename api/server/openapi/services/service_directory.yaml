tags: {ServiceDirectory: Directory of Services}
defaults:
  reads: {types: [application/fhir+json, application/json]}
signatures:
  FindServices: {response: Bundle}
  ReadListedService: {response: HealthcareService}
  SetCapacity: {request: Parameters, response: Parameters}
examples:
  - name: find-services
    summary: Find the nearest open minor injuries unit for a child
    operation: FindServices
    as: user:clinician
    parameters: {service-type: minor-injuries, postcode: LS1 6AE, age: "9", open-at: now}
  - name: read-listed-service
    summary: Read a service that a search has found
    operation: ReadListedService
    as: user:clinician
    parameters: {id: "2000100003"}
  - name: set-capacity
    summary: Report that the unit is busy for two hours
    operation: SetCapacity
    as: app:bars:X26
    parameters: {id: "2000100003"}
    body: |
      {
        "resourceType": "Parameters",
        "parameter": [{"name": "status", "valueCode": "amber"}, {"name": "minutes", "valueInteger": 120}]
      }
