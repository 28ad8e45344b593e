tags: {Pathology: Laboratory reporting, LaboratoryResults: Laboratory results}
defaults:
  reads: {types: [application/fhir+json, application/json]}
signatures:
  ReadResult: {response: Bundle}
  ReportResult: {request: Bundle, response: Bundle}
  SearchResults: {response: Bundle, required: ["patient:identifier"]}
examples:
  - name: report-result
    summary: A laboratory reports a blood count
    operation: ReportResult
    as: app:lab
    body: |
      {
        "resourceType": "Bundle",
        "type": "document",
        "identifier": {"system": "https://lab.example/reports", "value": "r-1"},
        "entry": [{
          "fullUrl": "composition",
          "resource": {
            "resourceType": "Composition",
            "status": "final",
            "type": {"text": "Laboratory report"},
            "title": "Full blood count",
            "date": "2024-11-04",
            "author": [{"display": "Laboratory"}],
            "subject": {"identifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}},
            "extension": [{
              "url": "http://hl7.eu/fhir/StructureDefinition/composition-basedOn-order-or-requisition",
              "valueReference": {"reference": "request"}
            }]
          }
        }, {
          "fullUrl": "request",
          "resource": {
            "resourceType": "ServiceRequest",
            "status": "completed",
            "intent": "order",
            "subject": {"identifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}},
            "requester": {"reference": "role"}
          }
        }, {
          "fullUrl": "role",
          "resource": {"resourceType": "PractitionerRole", "organization": {"reference": "practice"}}
        }, {
          "fullUrl": "practice",
          "resource": {
            "resourceType": "Organization",
            "identifier": [{"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "A83008"}]
          }
        }, {
          "fullUrl": "report",
          "resource": {
            "resourceType": "DiagnosticReport",
            "status": "final",
            "code": {
              "coding": [{"system": "http://snomed.info/sct", "code": "26604007", "display": "Full blood count"}]
            },
            "conclusion": "Haemoglobin is low"
          }
        }]
      }
  - name: search-results
    summary: List the patient's results
    operation: SearchResults
    as: user:clinician
    parameters: {"patient:identifier": "https://fhir.nhs.uk/Id/nhs-number|9993997404"}
    gives: {THE-ID: entry.0.resource.id}
  - name: read-result
    summary: Read the document
    operation: ReadResult
    as: user:clinician
    parameters: {id: THE-ID}
