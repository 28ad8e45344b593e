tags: {Deaths: Deaths}
defaults:
  reads: {schema: DeathEvent, types: [application/json]}
  answers: {schema: DeathReceipt, types: [application/json]}
  refuses: {schema: Errors, types: [application/json]}
operations:
  ListDeaths: {answers: {schema: DeathRegistrations}}
  ReadDeath: {answers: {schema: DeathRegistration}}
  ResolveDeath: {reads: {schema: DeathResolution}}
  ReadDeathFigures: {answers: {schema: DeathFigures}}
signatures:
  ReadDeathFigures: {required: [from, to]}
schemas:
  Errors:
    type: object
    properties:
      errors: {type: array, items: {type: object, properties: {field: {type: string}, message: {type: string}}}}
  DeathEvent:
    type: object
    required: [jti, events]
    additionalProperties: true
    properties:
      jti: {type: string}
      events: {type: object, additionalProperties: true, description: "One member, https://vocab.account.gov.uk/v1/deathRegistered or …/deathRegistrationUpdated."}
  DeathReceipt:
    type: object
    properties:
      registration: {type: string}
      status: {type: string, enum: [matched, unresolved, cancelled, dismissed]}
      reason: {type: string, enum: [none, several, too-little, doubtful, partial-date, already-registered, no-longer-fits]}
      applied: {type: boolean}
  DeathResolution: {type: object, properties: {nhsNumber: {type: string}, dismiss: {type: boolean}, note: {type: string}}}
  DeathRegistration:
    type: object
    properties:
      registration: {type: string}
      status: {type: string}
      reason: {type: string}
      doubts:
        type: array
        description: Why a doubtful registration was not recorded.
        items: {type: object, properties: {code: {type: string}, text: {type: string}}}
      doubtedNhsNumber: {type: string, description: The candidate that the doubts are about.}
      received: {type: string}
      deathDate: {type: string, x-nullable: true, description: Null where it is not known or not shown.}
      subject: {type: object, additionalProperties: true}
      nhsNumber: {type: string}
      candidates:
        type: array
        items:
          type: object
          properties: {nhsNumber: {type: string}, score: {type: number}, name: {type: string}, birthDate: {type: string}, postcode: {type: string}, deceased: {type: boolean}}
      resolutions:
        type: array
        items: {type: object, properties: {nhsNumber: {type: string}, note: {type: string}, user: {type: string}, organisation: {type: string}, at: {type: string}}}
  DeathRegistrations:
    type: object
    properties:
      total: {type: integer}
      totalCapped: {type: boolean}
      registrations: {type: array, items: {$ref: "#/definitions/DeathRegistration"}}
      next: {type: string}
  DeathFigures:
    type: object
    properties:
      received: {type: integer}
      matchedAtOnce: {type: integer}
      matchedLater: {type: integer}
      byHand: {type: integer}
      unresolved: {type: integer}
      medianDaysToRecord: {type: number, x-nullable: true, description: Null where none was matched.}
examples:
  - name: register-death
    summary: A woman who has no record here
    operation: RegisterDeath
    as: app:registrar
    status: 201
    body: |
      {
        "iss": "https://gro.example", "jti": "6b1c2f7e-5d0e-4f5a-9a55-0b9a6b2c1f10",
        "events": {"https://vocab.account.gov.uk/v1/deathRegistered": {
          "deathRegistration": "urn:fdc:gro.gov.uk:2023:death:700100200", "deathRegistrationTime": "2025-11-04T09:59:00.000Z",
          "deathDate": {"value": "2025-11-02"},
          "subject": {
            "name": [{"nameParts": [{"type": "GivenName", "value": "WINIFRED"}, {"type": "FamilyName", "value": "ARKWRIGHT"}]}],
            "sex": ["Female"], "birthDate": [{"value": "1938-04-09"}], "address": [{"postalCode": "HX1 5ER"}]
          }
        }}
      }
  - {name: register-death-again, summary: The same event changes nothing, operation: RegisterDeath, as: app:registrar, bodyOf: register-death}
  - {name: list-deaths, summary: The work list, operation: ListDeaths, as: user:backoffice, parameters: {status: unresolved}}
  - {name: read-death, summary: One registration, operation: ReadDeath, as: user:backoffice, parameters: {registration: "700100200"}}
  - name: dismiss-death
    summary: She was a visitor
    operation: ResolveDeath
    as: user:backoffice
    parameters: {registration: "700100200"}
    body: '{"dismiss": true, "note": "A visitor from abroad"}'
  - {name: death-figures, summary: Since 2025, operation: ReadDeathFigures, as: user:backoffice, parameters: {from: "2025-01-01", to: "2099-12-31"}}
