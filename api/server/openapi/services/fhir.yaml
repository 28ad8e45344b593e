# The schemas of all FHIR services. A resource is an open object: its members are HL7's to define.
schemas:
  Resource:
    type: object
    description: A FHIR resource.
    additionalProperties: true
    properties: {resourceType: &text {type: string}, id: *text}
  OperationOutcome:
    type: object
    description: "A FHIR OperationOutcome: an error, or the result of an operation."
    additionalProperties: true
    properties:
      resourceType: *text
      issue:
        type: array
        items:
          type: object
          additionalProperties: true
          properties:
            severity: *text
            code: *text
            diagnostics: *text
            details:
              type: object
              additionalProperties: true
              properties:
                text: *text
                coding: {type: array, items: {type: object, additionalProperties: true, properties: {system: *text, code: *text, display: *text}}}
