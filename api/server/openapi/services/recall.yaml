tags: {Recall: Recalls}
defaults:
  answers: {schema: Recipients, types: [application/json]}
schemas:
  Recipients:
    type: object
    properties:
      asOf: {type: string, description: All that was stored by this instant is in the response.}
      total: {type: integer, description: The people on all pages.}
      withheld: {type: integer, description: The number of further patients that only the back office may see.}
      people:
        type: array
        items:
          type: object
          properties:
            nhsNumber: {type: string}
            when: {type: string}
            code: {type: string}
            lot: {type: string}
            organisation: {type: string}
            practice: {type: string}
            removed: {type: string}
            withheld: {type: boolean}
            unconfirmed: {type: string, description: 'Another person may have received "some" or "all" of the matching doses.'}
      next: {type: string}
examples:
  - {name: recall-lot, summary: Everybody who was given a lot, operation: FindRecipients, as: app:recall, parameters: {lot: LOT-7731}}
