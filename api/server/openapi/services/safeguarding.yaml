tags: {Safeguarding: Child protection}
defaults:
  reads: {schema: Plan, types: [application/json, application/fhir+json]}
  answers: {schema: Plan, types: [application/json]}
operations:
  FindPlans:
    answers: {schema: Plans}
    parameters:
      - {name: NHSD-End-User-Organisation-ODS, in: header, required: true, example: A83008, description: The requesting organisation.}
signatures:
  FindPlans: {required: [patient, setting, care]}
schemas:
  Plan:
    type: object
    required: [nhsNumber, planType, startDate, localAuthority]
    properties:
      nhsNumber: {type: string}
      planType: {type: string, enum: [LAC, CPP, UNBORN]}
      startDate: {type: string}
      endDate: {type: string}
      localAuthority:
        type: object
        properties: {code: {type: string}, name: {type: string}, officeHoursPhone: {type: string}, emergencyDutyTeamPhone: {type: string}}
  Plans:
    type: object
    properties:
      plans: {type: array, items: {$ref: "#/definitions/Plan"}}
      accesses: {type: array, items: {type: object, properties: {organisation: {type: string}, setting: {type: string}, time: {type: string}}}}
examples:
  - name: store-plan
    summary: A child is looked after
    operation: StorePlan
    as: la:E08000035
    parameters: {nhsNumber: "9990796882", planType: LAC}
    body: |
      {
        "nhsNumber": "9990796882", "planType": "LAC", "startDate": "2024-01-01",
        "localAuthority": {"code": "E08000035", "name": "Leeds City Council", "officeHoursPhone": "01134960001", "emergencyDutyTeamPhone": "01134960002"}
      }
  - {name: find-plans, summary: From an emergency department, operation: FindPlans, as: user:clinician, parameters: {patient: "9990796882", setting: ED, care: unscheduled}}
