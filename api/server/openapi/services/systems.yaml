tags: {Systems: Directory of systems}
description: Registered systems and their addresses, as in the SDS FHIR API. Send an API key or any access token.
defaults:
  security: none
  answers: {schema: Resource, types: [application/fhir+json]}
  refuses: {schema: OperationOutcome, types: [application/fhir+json]}
  parameters:
    - {name: apikey, in: header, example: sandbox, description: The API key of a registered application.}
    - {name: organization, in: query, example: "https://fhir.nhs.uk/Id/ods-organization-code|RR8"}
    - name: identifier
      in: query
      type: array
      example: https://fhir.nhs.uk/Id/nhsServiceInteractionId|urn:nhs:names:services:nrl:DocumentReference.content
      description: The interaction, or https://fhir.nhs.uk/Id/nhsMhsPartyKey|KEY, or both.
operations:
  SearchDevices:
    route: GET /spine-directory/FHIR/R4/Device
    summary: Find an organisation's systems for an interaction.
    parameters: [{name: manufacturing-organization, in: query, description: In the same form as organization.}]
  SearchEndpoints:
    route: GET /spine-directory/FHIR/R4/Endpoint
    summary: Find addresses by at least two of organisation, interaction and party key.
signatures:
  SearchDevices: {response: Bundle, required: [organization, identifier]}
  SearchEndpoints: {response: Bundle}
examples:
  - {name: find-system, summary: The sample trust's ASID, operation: SearchDevices}
  - {name: find-system-address, summary: The address of the sample trust's documents, operation: SearchEndpoints}
