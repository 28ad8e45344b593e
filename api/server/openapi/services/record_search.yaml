tags: {RecordSearch: Text in a record}
defaults:
  answers: {schema: RecordHits, types: [application/json]}
signatures:
  SearchRecord: {required: [_content]}
schemas:
  RecordHits:
    type: object
    properties:
      nhsNumber: {type: string}
      total: {type: integer}
      hits:
        type: array
        items:
          type: object
          properties: {section: {type: string}, resourceType: {type: string}, id: {type: string}, date: {type: string}, passages: {type: array, items: {type: string}}, cautions: {type: array, items: {type: string}}}
      notSearched: {type: array, items: {type: object, properties: {section: {type: string}, reason: {type: string}}}}
      link: {type: array, items: {type: object, properties: {relation: {type: string}, url: {type: string}}}}
examples:
  - {name: search-record, summary: A word in one person's record, operation: SearchRecord, as: user:clinician, parameters: {nhsNumber: "9993997404", _content: penicillin}}
