tags: {EventMessages: Event messages}
defaults:
  reads: {types: [application/fhir+json, application/fhir+xml]}
  answers: {schema: none, types: [application/fhir+json, application/fhir+xml]}
  refuses: {types: [application/fhir+json, application/fhir+xml]}
  parameters:
    - {name: fromASID, in: header, required: true, example: "200000000115", description: The calling system. It belongs to the caller's organisation.}
    - {name: toASID, in: header, required: true, example: "999999999999", description: The system that is called.}
    - {name: InteractionID, in: header, required: true, description: Names the operation; for a message also the event.}
operations:
  CreateSubscription: {summary: Subscribe a mailbox to event messages., headers: {Location: Ends in the subscription's id.}}
  ReadSubscription: {summary: Read a subscription.}
  DeleteSubscription: {summary: "Delete a subscription. There is no update: delete and create."}
signatures:
  CreateSubscription: {request: STU3Subscription}
  PublishMessage: {request: STU3Bundle}
  ReadSubscription: {response: STU3Subscription}
examples:
  - name: create-subscription
    summary: Vaccinations and moves of Megan Kenworth
    operation: CreateSubscription
    as: nems:A83008
    parameters: {InteractionID: "urn:nhs:names:services:clinicals-sync:SubscriptionsApiPost"}
    status: 201
    gives: {0a7b3c5d9e1f4a2b8c6d0e2f4a6b8c0d: "header:Location"}
    body: |
      {
        "resourceType": "Subscription", "status": "requested", "reason": "Direct care",
        "contact": [{"system": "url", "value": "https://directory.spineservices.nhs.uk/STU3/Organization/A83008", "use": "work"}],
        "criteria": "/Bundle?type=message&serviceType=GP&Patient.identifier=http://fhir.nhs.net/Id/nhs-number|9993997404&MessageHeader.event=vaccinations-1&MessageHeader.event=pds-change-of-address-1",
        "channel": {"type": "message", "payload": "application/fhir+json", "endpoint": "A83008OT001"}
      }
  - name: read-subscription
    summary: Read it
    operation: ReadSubscription
    as: nems:A83008
    parameters: {id: 0a7b3c5d9e1f4a2b8c6d0e2f4a6b8c0d, InteractionID: "urn:nhs:names:services:clinicals-sync:SubscriptionsApiGet"}
  - name: publish-message
    summary: She was vaccinated
    operation: PublishMessage
    as: nems:A83008
    parameters: {InteractionID: "urn:nhs:names:services:events:Vaccinations.Write"}
    status: 202
    body: |
      {
        "resourceType": "Bundle", "type": "message",
        "entry": [
          {
            "fullUrl": "urn:uuid:3cfdf880-13e9-4f6b-8299-53e96ef5ec02",
            "resource": {
              "resourceType": "MessageHeader", "id": "3cfdf880-13e9-4f6b-8299-53e96ef5ec02",
              "meta": {"versionId": "1", "lastUpdated": "2017-11-01T15:00:33+00:00"},
              "extension": [
                {
                  "url": "https://fhir.nhs.uk/STU3/StructureDefinition/Extension-RoutingDemographics-1",
                  "extension": [
                    {"url": "nhsNumber", "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}},
                    {"url": "name", "valueHumanName": {"family": "KENWORTH"}},
                    {"url": "birthDateTime", "valueDateTime": "1987-10-21"}
                  ]
                },
                {
                  "url": "https://fhir.nhs.uk/STU3/StructureDefinition/Extension-MessageEventType-1",
                  "valueCodeableConcept": {"coding": [{"system": "https://fhir.nhs.uk/STU3/CodeSystem/MessageEventType-1", "code": "new"}]}
                }
              ],
              "event": {"system": "https://fhir.nhs.uk/STU3/CodeSystem/EventType-1", "code": "vaccinations-1"}, "timestamp": "2017-02-14T15:00:00+00:00",
              "source": {"contact": {"system": "phone", "value": "01274000000"}, "endpoint": "urn:nhs:addressing:asid:200000000115"},
              "responsible": {"reference": "https://directory.spineservices.nhs.uk/STU3/Organization/A83008"},
              "focus": [{"reference": "urn:uuid:6e825372-9b0a-4c1e-8a55-3f0d6b1c7a02"}]
            }
          },
          {
            "fullUrl": "urn:uuid:6e825372-9b0a-4c1e-8a55-3f0d6b1c7a02",
            "resource": {
              "resourceType": "Immunization", "status": "completed", "notGiven": false, "primarySource": true,
              "vaccineCode": {"coding": [{"system": "http://snomed.info/sct", "code": "34925111000001104"}]},
              "patient": {"reference": "urn:uuid:5d5845f3-398f-474b-af59-14882fc7b0ca"}, "date": "2017-02-14T14:30:00+00:00"
            }
          },
          {
            "fullUrl": "urn:uuid:5d5845f3-398f-474b-af59-14882fc7b0ca",
            "resource": {
              "resourceType": "Patient", "identifier": [{"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}],
              "name": [{"family": "KENWORTH", "given": ["Megan"]}], "gender": "female", "birthDate": "1987-10-21"
            }
          }
        ]
      }
  - name: publish-hearing-screen
    summary: A newborn hearing screen, whose result is also stored
    operation: PublishMessage
    as: nems:A83008
    status: 202
    parameters: {InteractionID: "urn:nhs:names:services:events:NewbornHearing.Write"}
    body: |
      {"resourceType": "Bundle", "type": "message", "entry": [
        {"fullUrl": "urn:uuid:6b1d0c52-41f7-4a0e-9c35-7d20e8a1f000", "resource": {
          "resourceType": "MessageHeader", "id": "6b1d0c52-41f7-4a0e-9c35-7d20e8a1f000", "meta": {"lastUpdated": "2025-03-04T10:00:00+00:00"},
          "extension": [
            {"url": "https://fhir.nhs.uk/STU3/StructureDefinition/Extension-RoutingDemographics-1", "extension": [
              {"url": "nhsNumber", "valueIdentifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}},
              {"url": "name", "valueHumanName": {"family": "Kenworth"}}, {"url": "birthDateTime", "valueDateTime": "2025-03-01"}]},
            {"url": "https://fhir.nhs.uk/STU3/StructureDefinition/Extension-MessageEventType-1",
             "valueCodeableConcept": {"coding": [{"system": "https://fhir.nhs.uk/STU3/CodeSystem/MessageEventType-1", "code": "new"}]}}],
          "event": {"system": "https://fhir.nhs.uk/STU3/CodeSystem/EventType-1", "code": "newborn-hearing-1"},
          "timestamp": "2025-03-04T10:00:00+00:00",
          "source": {"contact": {"system": "phone", "value": "01134960000"}, "endpoint": "urn:nhs:addressing:asid:200000000115"},
          "responsible": {"reference": "urn:uuid:6b1d0c52-41f7-4a0e-9c35-7d20e8a1f003"},
          "focus": [{"reference": "urn:uuid:6b1d0c52-41f7-4a0e-9c35-7d20e8a1f001"}]}},
        {"fullUrl": "urn:uuid:6b1d0c52-41f7-4a0e-9c35-7d20e8a1f001", "resource": {
          "resourceType": "Encounter", "status": "finished", "period": {"start": "2025-03-04"},
          "identifier": [{"system": "https://screening.example/visits", "value": "h-2041"}]}},
        {"fullUrl": "urn:uuid:6b1d0c52-41f7-4a0e-9c35-7d20e8a1f002", "resource": {
          "resourceType": "Patient", "identifier": [{"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}]}},
        {"fullUrl": "urn:uuid:6b1d0c52-41f7-4a0e-9c35-7d20e8a1f003", "resource": {
          "resourceType": "Organization", "identifier": [{"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "A83008"}]}},
        {"fullUrl": "urn:uuid:6b1d0c52-41f7-4a0e-9c35-7d20e8a1f004", "resource": {
          "resourceType": "Procedure", "status": "completed", "subject": {"reference": "urn:uuid:6b1d0c52-41f7-4a0e-9c35-7d20e8a1f002"},
          "code": {"coding": [{"system": "http://snomed.info/sct", "code": "446077009"}], "text": "Otoacoustic emission test"},
          "outcome": {"coding": [{"system": "http://snomed.info/sct", "code": "1085491000000106"}], "text": "Left ear: clear response"}}}
      ]}
  - name: delete-subscription
    summary: Delete it
    operation: DeleteSubscription
    as: nems:A83008
    parameters: {id: 0a7b3c5d9e1f4a2b8c6d0e2f4a6b8c0d, InteractionID: "urn:nhs:names:services:clinicals-sync:SubscriptionsApiDelete"}
