tags: {Organisations: Directory of organisations}
description: Organisations with their roles, relationships and successors, as in the ODS API. No token is needed.
defaults:
  security: none
  answers: {schema: OrganisationData, types: [application/json]}
  refuses: {schema: OrganisationError, types: [application/json]}
operations:
  ReadOrganisation:
    route: GET /ORD/2-0-0/organisations/{code}
    summary: Read an organisation.
    parameters: [{name: code, in: path, example: RR8}]
  SearchOrganisations:
    route: GET /ORD/2-0-0/organisations
    summary: Search for organisations. Every page but the last has the header Next-Page.
    headers: {X-Total-Count: The number of matches on all pages.}
    parameters:
      - {name: Name, in: query, example: ashmere, description: Any part of the name.}
      - {name: PostCode, in: query, description: The start of the postcode.}
      - {name: Status, in: query, description: Active or Inactive.}
      - {name: OrgRecordClass, in: query, description: RC2 for sites and RC1 for all others.}
      - {name: LastChangeDate, in: query, description: Changed on this day (YYYY-MM-DD) or later.}
      - {name: PrimaryRoleId, in: query}
      - {name: NonPrimaryRoleId, in: query}
      - {name: Roles, in: query, description: Any of these comma-separated roles.}
      - {name: RelTypeId, in: query, description: RE4 or RE6.}
      - {name: TargetOrgId, in: query, description: The code of the commissioner or trust.}
      - {name: RelStatus, in: query, description: Active or Inactive.}
      - {name: Limit, in: query, description: From 1 to 1000. The default is 20.}
      - {name: Offset, in: query, description: The number of matches to skip.}
  SyncOrganisations:
    route: GET /ORD/2-0-0/sync
    summary: List the organisations that have changed since a day.
    parameters: [{name: LastChangeDate, in: query, required: true, example: "{{today}}", description: At most 185 days ago.}]
  ListRoles: {route: GET /ORD/2-0-0/roles, summary: List the roles.}
schemas:
  OrganisationData:
    type: object
    properties:
      Organisation: {type: object}
      Organisations: {type: array, items: {type: object}}
      Roles: {type: array, items: {type: object}}
  OrganisationError:
    type: object
    properties: {errorCode: {type: integer}, errorText: {type: string}}
examples:
  - {name: read-organisation, summary: The sample trust, operation: ReadOrganisation}
  - {name: search-organisations, summary: By a part of the name, operation: SearchOrganisations}
  - {name: sync-organisations, summary: Changed today, operation: SyncOrganisations}
  - {name: list-organisation-roles, summary: All roles, operation: ListRoles}
