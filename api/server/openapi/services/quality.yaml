tags: {Quality: Data quality}
defaults:
  answers: {schema: PersonIssues, types: [application/json]}
  refuses: {schema: Errors, types: [application/json]}
operations:
  ConfirmRecord: {reads: {schema: none}, answers: {schema: none}}
  ReportDuplicate: {reads: {schema: DuplicateReport, types: [application/json]}, answers: {schema: none}}
  ListIssues: {answers: {schema: PracticeIssues}}
  SummariseIssues: {answers: {schema: IssueSummary}}
schemas:
  PersonIssues:
    type: object
    properties:
      nhsNumber: {type: string}
      practice: {type: string}
      confirmed: {type: string, x-nullable: true, description: The day of the last confirmation; null for none.}
      issues:
        type: array
        items:
          type: object
          properties:
            code: {type: string}
            severity: {type: string, enum: [serious, minor]}
            since: {type: string}
            duplicates: {type: array, items: {type: string}, description: The other NHS numbers of a possible duplicate. Only for the back office.}
            reports:
              type: array
              description: The reports among them. Only for the back office.
              items: {type: object, properties: {nhsNumber: {type: string}, organisation: {type: string}, reason: {type: string}, date: {type: string}}}
  DuplicateReport:
    type: object
    required: [nhsNumber, reason]
    properties:
      nhsNumber: {type: string, description: The other NHS number of the person.}
      reason: {type: string, maxLength: 200, description: "Why the two are one person, on one line."}
  PracticeIssues:
    type: object
    properties:
      practice: {type: string}
      people: {type: array, items: {type: object, properties: {nhsNumber: {type: string}, issues: {type: array, items: {type: string}}}}}
      next: {type: string}
      partial: {type: boolean, description: The list of all duplicates is still being built after an upgrade.}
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
  - name: report-duplicate
    summary: Two numbers belong to one person
    operation: ReportDuplicate
    as: user:clinician
    parameters: {nhsNumber: "9993997404"}
    status: 204
    body: '{"nhsNumber": "9990796882", "reason": "Identified on the ward, case 31"}'
  - {name: list-issues, summary: Patients without an email address, operation: ListIssues, as: user:clinician, parameters: {practice: A83008, code: no-email}}
  - {name: list-duplicates, summary: All patients with a possible duplicate, operation: ListIssues, as: user:backoffice, parameters: {code: possible-duplicate}}
  - {name: summarise-issues, summary: Of all people, operation: SummariseIssues, as: user:backoffice}
