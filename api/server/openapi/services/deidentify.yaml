tags: {Deidentify: De-identification}
defaults:
  reads: {schema: DomainValues, types: [application/json]}
  answers: {schema: Values, types: [application/json]}
schemas:
  DomainValues:
    type: object
    required: [domain, type, values]
    properties:
      domain: {type: string}
      type: {type: string, enum: [nhs-number, person-id, local-patient-id, postcode, date-of-birth, date-of-death]}
      values: {type: array, items: {type: string}}
      purpose: {type: string}
  Values:
    type: object
    required: [values]
    properties:
      values: {type: array, items: {type: string, x-nullable: true, description: Null for a patient who has opted out.}}
examples:
  - name: pseudonymise
    summary: An NHS number
    operation: Pseudonymise
    as: app:deid
    gives: {THE-PSEUDONYM: values.0}
    body: '{"domain": "dars-0001", "type": "nhs-number", "values": ["9993997404"]}'
  - name: reidentify
    summary: Its pseudonym
    operation: Reidentify
    as: app:reid
    body: '{"domain": "dars-0001", "type": "nhs-number", "values": ["THE-PSEUDONYM"], "purpose": "direct care"}'
