tags: {PointerProducer: "Record pointers: producers", PointerConsumer: "Record pointers: consumers"}
defaults:
  reads: {types: [application/fhir+json, application/json]}
  parameters:
    - {name: NHSD-End-User-Organisation-ODS, in: header, required: true, example: A83008, description: The organisation that the caller acts for.}
operations:
  CreatePointer:
    description: >-
      If one pointer matches If-None-Exist, the response is 200 with that DocumentReference, and nothing is created. If several
      match, it is 412.
    parameters:
      - {name: If-None-Exist, in: header, description: "A query with identifier, type, category or subject:identifier."}
    headers: {Location: Ends in the pointer's id.}
  UpsertPointer: {answers: {schema: OperationOutcome}, headers: {Location: Ends in the pointer's id.}}
  UpdatePointer: {answers: {schema: OperationOutcome}}
  DeletePointer: {answers: {schema: OperationOutcome}}
  SearchOwnPointers: &search
    parameters:
      - {name: category, in: query, description: "system|code, or several with commas."}
      - {name: _summary, in: query, description: "count returns only the total."}
  SearchPointers: *search
  SearchOwnPointersByBody: {reads: {schema: PointerSearch, types: [application/json]}}
  SearchPointersByBody: {reads: {schema: PointerSearch, types: [application/json]}}
  CountPointers: {summary: Count the pointers about a person.}
signatures:
  CountPointers: {response: Bundle, required: ["subject:identifier"]}
  CreatePointer: {request: DocumentReference, statuses: {200: DocumentReference, 201: OperationOutcome}}
  ListOwnPointers: {response: Bundle}
  ReadOwnPointer: {response: DocumentReference}
  ReadPointer: {response: DocumentReference}
  SearchOwnPointers: {response: Bundle, required: ["subject:identifier"]}
  SearchOwnPointersByBody: {response: Bundle}
  SearchPointers: {response: Bundle, required: ["subject:identifier"]}
  SearchPointersByBody: {response: Bundle}
  UpdatePointer: {request: DocumentReference}
  UpsertPointer: {request: DocumentReference}
schemas:
  PointerSearch:
    type: object
    required: ["subject:identifier"]
    properties:
      subject:identifier: {type: string}
      custodian:identifier: {type: string}
      type: {type: string}
      category: {type: string}
      _summary: {type: string}
examples:
  - name: create-pointer
    summary: The practice holds a crisis plan
    gives: {A83008-THE-ID: "header:Location"}
    operation: CreatePointer
    as: app
    status: 201
    body: |
      {
        "resourceType": "DocumentReference", "status": "current",
        "subject": {"identifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}},
        "type": {"coding": [{"system": "http://snomed.info/sct", "code": "736253002"}]},
        "category": [{"coding": [{"system": "http://snomed.info/sct", "code": "734163000", "display": "Care plan"}]}],
        "author": [{"identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "A83008"}}],
        "custodian": {"identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "A83008"}},
        "content": [{"attachment": {"contentType": "application/pdf", "url": "https://records.example/crisis-plan.pdf"}}]
      }
  - name: upsert-pointer
    summary: The same under the id A83008-plan-1
    operation: UpsertPointer
    as: app
    status: 201
    body: |
      {
        "resourceType": "DocumentReference", "id": "A83008-plan-1", "status": "current",
        "subject": {"identifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}},
        "type": {"coding": [{"system": "http://snomed.info/sct", "code": "736253002"}]},
        "category": [{"coding": [{"system": "http://snomed.info/sct", "code": "734163000", "display": "Care plan"}]}],
        "author": [{"identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "A83008"}}],
        "custodian": {"identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "A83008"}},
        "content": [{"attachment": {"contentType": "application/pdf", "url": "https://records.example/crisis-plan.pdf"}}]
      }
  - name: update-pointer
    summary: Add a description
    operation: UpdatePointer
    as: app
    parameters: &plan {id: A83008-plan-1}
    body: |
      {
        "resourceType": "DocumentReference", "id": "A83008-plan-1", "status": "current", "description": "Agreed with her care team",
        "subject": {"identifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}},
        "type": {"coding": [{"system": "http://snomed.info/sct", "code": "736253002"}]},
        "category": [{"coding": [{"system": "http://snomed.info/sct", "code": "734163000", "display": "Care plan"}]}],
        "author": [{"identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "A83008"}}],
        "custodian": {"identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "A83008"}},
        "content": [{"attachment": {"contentType": "application/pdf", "url": "https://records.example/crisis-plan.pdf"}}]
      }
  - {name: read-own-pointer, summary: Read it, operation: ReadOwnPointer, as: app, parameters: *plan}
  - name: search-own-pointers
    summary: About Megan Kenworth
    operation: SearchOwnPointers
    as: app
    parameters: &megan {"subject:identifier": "https://fhir.nhs.uk/Id/nhs-number|9993997404"}
  - name: search-own-pointers-by-body
    summary: About Megan Kenworth
    operation: SearchOwnPointersByBody
    as: app
    body: '{"subject:identifier": "https://fhir.nhs.uk/Id/nhs-number|9993997404"}'
  - {name: list-own-pointers, summary: The practice's inventory, operation: ListOwnPointers, as: app}
  - {name: search-pointers, summary: About Megan Kenworth, operation: SearchPointers, as: app, parameters: *megan}
  - {name: search-pointers-by-body, summary: About Megan Kenworth, operation: SearchPointersByBody, as: app, bodyOf: search-own-pointers-by-body}
  - {name: count-pointers, summary: About Megan Kenworth, operation: CountPointers, as: app, parameters: *megan}
  - {name: read-pointer, summary: Read the plan's pointer, operation: ReadPointer, as: app, parameters: *plan}
  - {name: delete-pointer, summary: Delete the first pointer, operation: DeletePointer, as: app, parameters: {id: A83008-THE-ID}}
