tags: {PatientRecord: Whole record and certificates}
defaults:
  reads: {types: [application/fhir+json, application/json]}
operations:
  IssueHealthCards:
    description: "With `Accept: application/smart-health-card`, the response is a file for a wallet."
  ReadCardKeys: {security: none, answers: {schema: CardKeys, types: [application/json]}}
  ReadCardConfiguration: {security: none, answers: {schema: CardConfiguration, types: [application/json]}}
signatures:
  IssueHealthCards: {request: Parameters, response: Parameters}
  ReadEverything: {response: Bundle}
  ReadEverythingByBody: {request: Parameters, response: Bundle}
  ReadPatientSummary: {response: Bundle}
  ReadPatientSummaryByBody: {request: Parameters, response: Bundle}
schemas:
  CardKeys:
    type: object
    properties:
      keys: {type: array, items: {type: object}, description: "JSON Web Keys, newest first."}
  CardConfiguration:
    type: object
    properties:
      token_endpoint: {type: string}
      capabilities: {type: array, items: {type: string}}
examples:
  - {name: read-everything, summary: Megan Kenworth's record, operation: ReadEverything, as: user:clinician, parameters: {nhsNumber: "9993997404"}}
  - name: read-some-types
    summary: Only her vaccinations and medicines
    operation: ReadEverythingByBody
    as: user:clinician
    parameters: {nhsNumber: "9993997404"}
    body: |
      {"resourceType": "Parameters", "parameter": [{"name": "_type", "valueCode": "Immunization,MedicationRequest"}]}
  - {name: read-patient-summary, summary: Her summary for care abroad, operation: ReadPatientSummary, as: user:clinician, parameters: {nhsNumber: "9993997404"}}
  - name: post-patient-summary
    summary: Her summary for care abroad
    operation: ReadPatientSummaryByBody
    as: user:clinician
    parameters: {nhsNumber: "9993997404"}
    body: |
      {"resourceType": "Parameters"}
  - name: issue-health-cards
    summary: A certificate for each of her vaccine types
    operation: IssueHealthCards
    as: user:clinician
    parameters: {nhsNumber: "9993997404"}
    body: |
      {"resourceType": "Parameters", "parameter": [{"name": "credentialType", "valueUri": "Immunization"}]}
  - {name: read-card-keys, summary: The keys that verify certificates, operation: ReadCardKeys}
  - {name: read-card-configuration, summary: The SMART configuration, operation: ReadCardConfiguration}
