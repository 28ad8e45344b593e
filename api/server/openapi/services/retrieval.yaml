tags: {Retrieval: Retrieval proxy}
description: >-
  Fetches the documents behind pointers and forwards GP Connect requests, to registered addresses only. The provider's
  status and body are returned unchanged.
defaults:
  answers: {schema: binary, types: ["*/*"]}
  refuses: {schema: OperationOutcome, types: [application/fhir+json]}
operations:
  OpenDocument:
    route: GET /ssp/document
    summary: Open the document behind a pointer, with a healthcare worker's token.
    description: In a sandbox on port 8080, the example works once you have opened the full record on the start page.
    parameters:
      - {name: url, in: query, required: true, example: &plan "http://127.0.0.1:8080/sandbox/v1/provider/RR8/17/sample-care-plan.html"}
      - {name: custodian, in: query, required: true, example: RR8, description: The ODS code of the pointer's custodian.}
  RetrieveDocument:
    route: GET /ssp/{target}
    summary: Fetch the document behind a pointer, as a registered system.
    description: &jwt The bearer token is a JWT for the provider, such as "e30.e30.". An access token is rejected.
    parameters:
      - {name: target, in: path, example: *plan, description: The URL in the pointer.}
      - {name: Ssp-InteractionID, in: header, required: true, example: "urn:nhs:names:services:nrl:DocumentReference.content.read"}
      - &from {name: Ssp-From, in: header, required: true, example: "200000000115", description: The sender's ASID.}
      - &to {name: Ssp-To, in: header, required: true, example: "200000000902", description: The receiver's ASID.}
      - &trace {name: Ssp-TraceID, in: header, required: true, example: trace-1, description: The request ID in the audit log.}
  ForwardRequest:
    route: POST /ssp/{target}
    summary: Forward a GP Connect request. GET, PUT, PATCH and DELETE work in the same way.
    description: *jwt
    parameters:
      - {name: target, in: path, example: "http://127.0.0.1:8080/sandbox/v1/provider/RR8/Patient/$gpc.getstructuredrecord"}
      - {name: Ssp-InteractionID, in: header, required: true, example: "urn:nhs:names:services:gpconnect:fhir:operation:gpc.getstructuredrecord-1"}
      - *from
      - *to
      - *trace
