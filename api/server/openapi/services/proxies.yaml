tags: {Proxies: Proxy roles}
operations:
  CreateProxyRole: {answers: {schema: OperationOutcome}, headers: {Location: The path of the role.}}
  PatchProxyRole: {reads: {schema: ProxyRolePatch, types: [application/json-patch+json]}, answers: {schema: OperationOutcome}}
  RequestProxyAccess: {answers: {schema: OperationOutcome}, headers: {Location: The path of the request.}}
signatures:
  CreateProxyRole: {request: Consent}
  ReadProxyRequest: {response: QuestionnaireResponse}
  ReadProxyRole: {response: Bundle}
  RequestProxyAccess: {request: QuestionnaireResponse}
  SearchProxyRoles: {response: Bundle}
schemas:
  ProxyRolePatch:
    type: array
    items:
      type: object
      required: [op, path, value]
      properties:
        op: {type: string, enum: [add, replace]}
        path: {type: string, enum: [/status, /policyRule, /provision/period/end, /extension/-]}
        value: {}
examples:
  - name: grant-proxy-role
    summary: A carer may act for a patient
    operation: CreateProxyRole
    as: app:proxies
    status: 201
    gives: {3c1f6a52-8d47-4b19-9e02-5a7d1c64b8f3: "header:Location"}
    body: |
      {
        "resourceType": "Consent",
        "status": "active",
        "scope": {"coding": [{"code": "patient-privacy"}]},
        "category": [{"coding": [{"code": "INFA"}]}],
        "dateTime": "2025-03-10T09:30:00Z",
        "patient": {"identifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}},
        "performer": [{"identifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9991195319"}}],
        "policyRule": {"coding": [{"code": "consent"}]},
        "extension": [
          {
            "url": "https://fhir.nhs.uk/England/StructureDefinition/Extension-England-Consent-Status-Reason",
            "valueCodeableConcept": {"coding": [{"code": "ROLE_CREATED"}]}
          },
          {
            "url": "https://hl7.org/fhir/5.0/StructureDefinition/extension-Consent.grantor",
            "valueReference": {
              "identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "A83008"}
            }
          }
        ]
      }
  - {name: read-proxy-role, summary: Read the role, operation: ReadProxyRole, as: user:clinician, parameters: {id: 3c1f6a52-8d47-4b19-9e02-5a7d1c64b8f3}}
  - name: find-proxy-roles
    summary: The carer lists their roles
    operation: SearchProxyRoles
    as: patient-access:9991195319
    parameters: {"performer:identifier": "9991195319"}
  - name: revoke-proxy-role
    summary: The patient ends the role
    operation: PatchProxyRole
    as: patient-access:9993997404
    parameters: {id: 3c1f6a52-8d47-4b19-9e02-5a7d1c64b8f3}
    body: |
      [
        {"op": "replace", "path": "/status", "value": "inactive"},
        {
          "op": "add",
          "path": "/extension/-",
          "value": [
            {
              "url": "https://fhir.nhs.uk/England/StructureDefinition/Extension-England-Consent-Status-Reason",
              "valueCodeableConcept": {"coding": [{"code": "ROLE_DEACTIVATED_PATIENT_REQUEST"}]}
            }
          ]
        }
      ]
  - name: request-proxy-access
    summary: The carer asks for access
    operation: RequestProxyAccess
    as: patient-access:9991195319
    gives: {b94e27d0-51ac-4f68-8c3b-0d6e92a4f715: "header:Location"}
    body: |
      {
        "resourceType": "QuestionnaireResponse",
        "status": "completed",
        "source": {"identifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9991195319"}},
        "subject": {"identifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}},
        "item": [{"linkId": "relatedPerson_identifier", "answer": [{"valueString": "9991195319"}]}]
      }
  - {name: read-proxy-request, summary: Read the request, operation: ReadProxyRequest, as: app:proxies, parameters: {id: b94e27d0-51ac-4f68-8c3b-0d6e92a4f715}}
