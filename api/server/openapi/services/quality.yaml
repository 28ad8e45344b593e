tags: {Quality: Data quality}
defaults:
  answers: {schema: PersonIssues, types: [application/json]}
  refuses: {schema: Errors, types: [application/json]}
operations:
  ConfirmRecord: {reads: {schema: none}, answers: {schema: none}}
  ListIssues: {answers: {schema: PracticeIssues}}
  SummariseIssues: {answers: {schema: IssueSummary}}
signatures:
  ListIssues: {required: [practice]}
schemas:
  PersonIssues:
    type: object
    properties:
      nhsNumber: {type: string}
      practice: {type: string}
      confirmed: {type: string, x-nullable: true, description: The day of the last confirmation; null for none.}
      issues:
        type: array
        items: {type: object, properties: {code: {type: string}, severity: {type: string, enum: [serious, minor]}, since: {type: string}}}
  PracticeIssues:
    type: object
    properties:
      practice: {type: string}
      people: {type: array, items: {type: object, properties: {nhsNumber: {type: string}, issues: {type: array, items: {type: string}}}}}
      next: {type: string}
  IssueSummary:
    type: object
    properties:
      practice: {type: string}
      people: {type: integer}
      issues: {type: object, additionalProperties: {type: integer}}
      complete: {type: object, properties: {email: {type: number}, mobile: {type: number}}}
      asOf: {type: string}
      partial: {type: boolean}
examples:
  - {name: read-issues, summary: Of one person, operation: ReadIssues, as: user:clinician, parameters: {nhsNumber: "9993997404"}}
  - {name: confirm-record, summary: The record is right, operation: ConfirmRecord, as: user:clinician, parameters: {nhsNumber: "9993997404"}, status: 204}
  - {name: list-issues, summary: Patients without an email address, operation: ListIssues, as: user:clinician, parameters: {practice: A83008, code: no-email}}
  - {name: summarise-issues, summary: Of all people, operation: SummariseIssues, as: user:backoffice}
