tags: {Bulk: Bulk data}
description: >-
  Point-in-time FHIR Bulk Data exports, identifiable or pseudonymised; groups; calls, which
  invite the members of a group; and clinical audits.
defaults:
  reads: {types: [application/fhir+json, application/json]}
  answers: {schema: Resource, types: [application/fhir+json]}
  refuses: {schema: OperationOutcome, types: [application/fhir+json]}
  parameters:
    - {name: group, in: path, example: "0123456789abcdef0123456789abcdef"}
    - {name: job, in: path, example: "fedcba9876543210fedcba9876543210", description: The last element of the kick-off's Content-Location.}
    - {name: measure, in: path, example: "00112233445566778899aabbccddeeff"}
    - {name: file, in: path, example: "0"}
operations:
  Export:
    route: GET /bulk-data/FHIR/R4/Patient/$export
    summary: Start an export of all patients. /$export does the same, and both accept a POST with Parameters.
    answers: &begun {schema: none}
    headers: &job {Content-Location: The URL of the job's status.}
    parameters: &extract
      - {name: _type, in: query, example: Patient, description: "Comma-separated resource types."}
      - {name: _typeFilter, in: query, type: array, description: "Such as Patient?gender=female&age=ge68."}
      - {name: _since, in: query, description: The transactionTime of the previous export.}
      - {name: _until, in: query}
      - {name: _elements, in: query}
      - {name: _outputFormat, in: query, description: application/fhir+ndjson or application/vnd.apache.parquet.}
      - {name: _purpose, in: query, description: "research or planning, for a pseudonymised export."}
  ExportGroup:
    route: GET /bulk-data/FHIR/R4/Group/{group}/$export
    summary: Start an export of a group's members.
    answers: *begun
    headers: *job
    parameters: *extract
  CallGroup:
    route: POST /bulk-data/FHIR/R4/Group/{group}/$call
    summary: Invite the members that have not been invited within an interval.
    answers: *begun
    headers: *job
  ReadJob:
    route: GET /bulk-data/FHIR/R4/jobs/{job}
    summary: Read a job's manifest. While the job runs the response is 202, with Retry-After and X-Progress.
    description: The job of a clinical audit returns a batch-response Bundle with the MeasureReport instead.
    answers: {schema: Manifest, types: [application/json]}
  ReadFile:
    route: GET /bulk-data/FHIR/R4/files/{job}/{file}
    summary: Download a file of the manifest.
    answers: {schema: binary, types: [application/fhir+ndjson, application/vnd.apache.parquet]}
  DeleteJob: {route: "DELETE /bulk-data/FHIR/R4/jobs/{job}", summary: "Stop a job, or remove its files.", reads: *begun, answers: *begun}
  CreateGroup: {route: POST /bulk-data/FHIR/R4/Group, summary: Make a group of filters or of named members.}
  SearchGroups:
    route: GET /bulk-data/FHIR/R4/Group
    summary: Find a group by its name, or list all.
    parameters: [{name: name, in: query, example: everybody}]
  ReadGroup: {route: "GET /bulk-data/FHIR/R4/Group/{group}", summary: Read a group.}
  DeleteGroup: {route: "DELETE /bulk-data/FHIR/R4/Group/{group}", summary: Delete a group., reads: *begun, answers: *begun}
  CreateMeasure: {route: POST /bulk-data/FHIR/R4/Measure, summary: Store the criteria of a clinical audit.}
  SearchMeasures:
    route: GET /bulk-data/FHIR/R4/Measure
    summary: Find a Measure by its name, or list all.
    parameters:
      - {name: name, in: query, example: Vaccinated}
      - {name: _count, in: query, description: The page size.}
      - {name: _after, in: query, description: The cursor of a next link.}
  ReadMeasure: {route: "GET /bulk-data/FHIR/R4/Measure/{measure}", summary: Read a Measure.}
  DeleteMeasure: {route: "DELETE /bulk-data/FHIR/R4/Measure/{measure}", summary: Delete a Measure., reads: *begun, answers: *begun}
  EvaluateMeasure:
    route: GET /bulk-data/FHIR/R4/Measure/{measure}/$evaluate-measure
    summary: Start a clinical audit, whose report has rounded counts by practice.
    description: >-
      A POST with Parameters does the same. So does /Measure/$evaluate-measure, with the url of a Measure in the
      parameter measure.
    answers: *begun
    headers: *job
    parameters:
      - {name: periodStart, in: query, required: true, example: "2025-01-01", description: The first day of a month.}
      - {name: periodEnd, in: query, required: true, example: "2026-03-31", description: The last day of a month.}
      - {name: reportType, in: query, description: Only population is supported.}
  SMARTConfiguration:
    route: GET /bulk-data/FHIR/R4/.well-known/smart-configuration
    summary: Read the SMART configuration, which names the token endpoint and the scopes.
    security: none
    answers: {schema: Discovery, types: [application/json]}
    refuses: &oauth {schema: TokenError, types: [application/json]}
  IssueSMARTToken:
    route: POST /bulk-data/FHIR/R4/auth/token
    summary: Exchange a signed assertion for a token that can read bulk data (SMART Backend Services).
    description: The assertion is like that of /oauth2/token, but its alg is RS384, ES384 or RS512, and its aud is this URL.
    security: none
    reads: {schema: SMARTTokenRequest, types: [application/x-www-form-urlencoded]}
    answers: {schema: SMARTToken, types: [application/json]}
    refuses: *oauth
signatures:
  CallGroup: {request: Parameters}
  CreateGroup: {request: Group, response: Group}
  CreateMeasure: {request: Measure, response: Measure}
  ReadGroup: {response: Group}
  ReadMeasure: {response: Measure}
  SearchGroups: {response: Bundle}
  SearchMeasures: {response: Bundle}
schemas:
  SMARTTokenRequest:
    type: object
    required: [grant_type, scope, client_assertion_type, client_assertion]
    properties:
      grant_type: {type: string, enum: [client_credentials]}
      scope: {type: string, description: "Scopes such as system/*.read or system/Patient.rs, separated by spaces."}
      client_assertion_type: {type: string}
      client_assertion: {type: string}
  SMARTToken:
    type: object
    required: [access_token, token_type, expires_in, scope]
    properties:
      access_token: {type: string}
      token_type: {type: string}
      expires_in: {type: integer, description: Seconds.}
      scope: {type: string, description: The granted scopes.}
  Manifest:
    type: object
    required: [transactionTime, request, requiresAccessToken, output]
    properties:
      transactionTime: {type: string}
      request: {type: string}
      requiresAccessToken: {type: boolean}
      output: &files {type: array, items: {type: object, properties: {type: {type: string}, url: {type: string}, count: {type: integer}, fileSize: {type: integer}}}}
      deleted: *files
      outcome: *files
      error: *files
examples:
  - {name: smart-configuration, summary: The token endpoint, operation: SMARTConfiguration}
  - name: issue-smart-token
    summary: For all resource types. Put in an assertion of your own
    operation: IssueSMARTToken
    as: assertion
    body: |
      {"grant_type": "client_credentials", "scope": "system/*.read", "client_assertion_type": "urn:ietf:params:oauth:client-assertion-type:jwt-bearer", "client_assertion": "THE-ASSERTION"}
  - {name: export, summary: All people, operation: Export, as: "app:bulk", status: 202, gives: {"fedcba9876543210fedcba9876543210": "header:Content-Location"}}
  - {name: read-job, summary: Its manifest, operation: ReadJob, as: "app:bulk"}
  - {name: read-file, summary: Its first file, operation: ReadFile, as: "app:bulk"}
  - {name: delete-job, summary: Its files are not needed, operation: DeleteJob, as: "app:bulk", status: 202}
  - name: create-group
    summary: Everybody alive
    operation: CreateGroup
    as: "app:bulk"
    status: 201
    gives: {"0123456789abcdef0123456789abcdef": id}
    body: >-
      {"resourceType":"Group","type":"person","actual":true,"name":"everybody","modifierExtension":[
      {"url":"http://hl7.org/fhir/uv/bulkdata/StructureDefinition/member-filter",
      "valueExpression":{"language":"application/x-fhir-query","expression":"Patient?deceased=false"}}]}
  - {name: search-groups, summary: By its name, operation: SearchGroups, as: "app:bulk"}
  - {name: read-group, summary: By its id, operation: ReadGroup, as: "app:bulk"}
  - {name: export-group, summary: Its members, operation: ExportGroup, as: "app:bulk", status: 202}
  - name: call-group
    summary: To a yearly check
    operation: CallGroup
    as: "app:bulk"
    status: 202
    body: >-
      {"resourceType":"Parameters","parameter":[{"name":"category","valueCoding":{"system":"urn:screening","code":"check"}},
      {"name":"round","valueString":"first"},{"name":"interval","valueString":"P1Y"}]}
  - {name: delete-group, summary: It is not needed, operation: DeleteGroup, as: "app:bulk", status: 204}
  - name: create-measure
    summary: Vaccinations from the age of 65
    operation: CreateMeasure
    as: "app:bulk-dars"
    status: 201
    gives: {"00112233445566778899aabbccddeeff": id}
    body: >-
      {"resourceType":"Measure","status":"active","name":"Vaccinated","scoring":{"coding":[{"code":"proportion"}]},"group":[{"population":[
      {"code":{"coding":[{"code":"initial-population"}]},"criteria":{"language":"application/x-fhir-query","expression":"Patient"}},
      {"code":{"coding":[{"code":"denominator"}]},"criteria":{"language":"application/x-fhir-query","expression":"Patient?age=ge65"}},
      {"code":{"coding":[{"code":"numerator"}]},"criteria":{"language":"application/x-fhir-query","expression":"Immunization"}}],
      "stratifier":[{"criteria":{"language":"text/fhirpath","expression":"Patient.generalPractitioner"}}]}]}
  - {name: search-measures, summary: By its name, operation: SearchMeasures, as: "app:bulk-dars"}
  - {name: read-measure, summary: By its id, operation: ReadMeasure, as: "app:bulk-dars"}
  - {name: evaluate-measure, summary: For fifteen months, operation: EvaluateMeasure, as: "app:bulk-dars", status: 202}
  - {name: delete-measure, summary: Its jobs continue, operation: DeleteMeasure, as: "app:bulk-dars", status: 204}
