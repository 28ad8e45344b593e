tags: {Referrals: Referrals and bookings}
defaults:
  reads: {types: [application/fhir+json, application/json]}
  parameters:
    - {name: X-Correlation-ID, in: header, required: true, example: 9562466f-c982-4bd5-bb0e-255e9f5e6689, description: A UUID that stays the same for a whole conversation.}
    - name: NHSD-End-User-Organisation
      in: header
      example: eyJyZXNvdXJjZVR5cGUiOiJPcmdhbml6YXRpb24iLCJpZGVudGlmaWVyIjpbeyJzeXN0ZW0iOiJodHRwczovL2ZoaXIubmhzLnVrL0lkL29kcy1vcmdhbml6YXRpb24tY29kZSIsInZhbHVlIjoiWDI2In1dfQ==
      description: Base64 of an Organization with the ODS code of the token's organisation. Required of applications. The example is X26.
    - name: NHSD-Target-Identifier
      in: header
      example: eyJzeXN0ZW0iOiJodHRwczovL2ZoaXIubmhzLnVrL0lkL2Rvcy1zZXJ2aWNlLWlkIiwidmFsdWUiOiIyMDAwMDk5OTkxIn0=
      description: >-
        Base64 of {"system":"https://fhir.nhs.uk/Id/dos-service-id","value":"NUMBER"}, the service that is meant. Required of applications,
        but for the register. The example is 2000099991.
operations:
  UpdateAppointment:
    parameters:
      - {name: If-Match, in: header, example: 'W/"1"', description: "The version that is changed. Without it, meta.lastUpdated has to be the newest."}
  DeleteSlot: {answers: {schema: OperationOutcome}}
  DeleteHealthcareService: {answers: {schema: OperationOutcome}}
  DeleteEndpoint: {answers: {schema: OperationOutcome}}
  PutHealthcareService: {also: [201]}
  PutEndpoint: {also: [200]}
signatures:
  CreateAppointment: {request: Appointment, response: Appointment}
  CreateEndpoint: {request: Endpoint, response: Endpoint}
  CreateHealthcareService: {request: HealthcareService, response: HealthcareService}
  NoteEncounter: {request: Encounter, response: Encounter}
  OfferSlots: {request: Bundle, response: Bundle}
  PutEndpoint: {request: Endpoint, response: Endpoint}
  PutHealthcareService: {request: HealthcareService, response: HealthcareService}
  ReadAppointment: {response: Appointment}
  ReadEndpoint: {response: Endpoint}
  ReadHealthcareService: {response: HealthcareService}
  ReadReferral: {response: ServiceRequest}
  SearchAppointments: {response: Bundle, required: ["patient:identifier"]}
  SearchEncounters: {response: Bundle, required: ["patient:identifier"]}
  SearchEndpoints: {response: Bundle}
  SearchHealthcareServices: {response: Bundle}
  SearchMessageDefinitions: {response: Bundle, required: [context]}
  SearchReferrals: {response: Bundle, required: ["patient:identifier"]}
  SearchSlots: {response: Bundle, required: [status, start, _include]}
  SendReferralMessage: {request: Bundle, response: Bundle}
  UpdateAppointment: {request: Appointment, response: Appointment}
examples:
  - name: refer
    summary: West Yorkshire 111 refers Megan Kenworth to an urgent treatment centre
    operation: SendReferralMessage
    as: app:bars:X27
    parameters: &sender {NHSD-End-User-Organisation: eyJyZXNvdXJjZVR5cGUiOiJPcmdhbml6YXRpb24iLCJpZGVudGlmaWVyIjpbeyJzeXN0ZW0iOiJodHRwczovL2ZoaXIubmhzLnVrL0lkL29kcy1vcmdhbml6YXRpb24tY29kZSIsInZhbHVlIjoiWDI3In1dfQ==}
    gives: {THE-REFERRAL: entry.1.resource.id}
    body: |
      {"resourceType":"Bundle","id":"79120f41-a431-4f08-bcc5-1e67006fcae0","type":"message","entry":[
       {"fullUrl":"urn:uuid:7d0e6f0a-3f0b-4c55-9a1b-2f2f8f0f6a01","resource":{"resourceType":"MessageHeader",
        "eventCoding":{"system":"https://fhir.nhs.uk/CodeSystem/message-events-bars","code":"servicerequest-request"},
        "reason":{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/message-reason-bars","code":"new"}]},
        "source":{"endpoint":"https://fhir.nhs.uk/Id/dos-service-id|2000099992"},
        "destination":[{"endpoint":"https://fhir.nhs.uk/Id/dos-service-id|2000099991"}],
        "focus":[{"reference":"urn:uuid:5f0c7a52-1f43-4c0c-8a4e-0a5d1d1c9e10"}]}},
       {"fullUrl":"urn:uuid:5f0c7a52-1f43-4c0c-8a4e-0a5d1d1c9e10","resource":{"resourceType":"ServiceRequest",
        "status":"active","intent":"plan",
        "category":[{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/message-category-servicerequest","code":"referral"},
         {"system":"https://fhir.nhs.uk/CodeSystem/usecases-categories-bars","code":"a1t2"}]}],
        "subject":{"reference":"urn:uuid:0b8c0c5e-7a6f-4a53-9d0c-6a3f6f1d2b77"}}},
       {"fullUrl":"urn:uuid:0b8c0c5e-7a6f-4a53-9d0c-6a3f6f1d2b77","resource":{"resourceType":"Patient",
        "identifier":[{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"9993997404"}]}},
       {"fullUrl":"urn:uuid:c1d1d0a7-5a0e-4d5b-8a39-0d9a7f6f7c01","resource":{"resourceType":"Encounter",
        "status":"finished","class":{"code":"EMER"},"period":{"start":"{{today}}"}}}]}
  - {name: read-referral, summary: The centre reads it, operation: ReadReferral, as: "app:bars:X26", parameters: {id: THE-REFERRAL}}
  - name: search-referrals
    summary: Her referrals to the centre
    operation: SearchReferrals
    as: app:bars:X26
    parameters: &megan {"patient:identifier": "https://fhir.nhs.uk/Id/nhs-number|9993997404"}
  - name: offer-slots
    summary: The centre offers two times
    operation: OfferSlots
    as: app:bars:X26
    gives: {THE-SLOT: entry.0.resource.id, THE-SECOND-SLOT: entry.1.resource.id}
    body: |
      {"resourceType": "Bundle", "type": "collection", "entry": [
        {"resource": {"resourceType": "Slot", "status": "free", "start": "2099-01-05T10:00:00+00:00", "end": "2099-01-05T10:10:00+00:00"}},
        {"resource": {"resourceType": "Slot", "status": "free", "start": "2099-01-05T10:10:00+00:00", "end": "2099-01-05T10:20:00+00:00"}}]}
  - name: book
    summary: 111 books the first
    operation: CreateAppointment
    as: app:bars:X27
    parameters: *sender
    gives: {THE-BOOKING: id}
    body: |
      {"resourceType": "Appointment", "status": "booked", "slot": [{"reference": "THE-SLOT"}], "start": "2099-01-05T10:00:00+00:00", "end": "2099-01-05T10:10:00+00:00",
       "participant": [{"actor": {"reference": "Patient/9993997404"}, "status": "accepted"}]}
  - {name: read-appointment, summary: The centre reads the booking, operation: ReadAppointment, as: "app:bars:X26", parameters: &booking {id: THE-BOOKING}}
  - {name: search-appointments, summary: Her bookings at the centre, operation: SearchAppointments, as: "app:bars:X26", parameters: *megan}
  - {name: cancel-appointment, summary: The centre cancels it, operation: UpdateAppointment, as: "app:bars:X26", parameters: *booking, body: '{"resourceType": "Appointment", "status": "cancelled"}'}
  - {name: delete-slot, summary: The centre takes the second time back, operation: DeleteSlot, as: "app:bars:X26", parameters: {id: THE-SECOND-SLOT}}
  - name: note-encounter
    summary: She has phoned the centre
    operation: NoteEncounter
    as: app:bars:X26
    body: |
      {"resourceType": "Encounter", "status": "finished", "class": {"code": "VR"}, "period": {"start": "{{today}}"},
       "subject": {"identifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}}}
  - {name: search-encounters, summary: Where she has sought help in the last 96 hours, operation: SearchEncounters, as: "app:bars:X26", parameters: *megan}
  - name: search-message-definitions
    summary: What the centre takes
    operation: SearchMessageDefinitions
    as: app:bars:X26
    parameters: {context: "https://fhir.nhs.uk/Id/dos-service-id|2000099991"}
  - name: put-endpoint
    summary: A mailbox for a new service, under the id falls
    operation: PutEndpoint
    as: app:bars:X26
    status: 201
    parameters: &falls {id: falls}
    body: |
      {"resourceType": "Endpoint", "status": "active", "connectionType": {"code": "hl7-fhir-msg"}, "payloadType": [{"coding": [{"code": "bars"}]}],
       "managingOrganization": {"identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "X26"}}, "address": "mesh://X26ABC2"}
  - {name: create-endpoint, summary: The same under an id of the server's, operation: CreateEndpoint, as: "app:bars:X26", bodyOf: put-endpoint}
  - name: create-healthcare-service
    summary: A falls team
    operation: CreateHealthcareService
    as: app:bars:X26
    gives: {THE-SERVICE: id}
    body: |
      {"resourceType": "HealthcareService", "name": "Halifax Falls Team", "active": true, "endpoint": [{"reference": "Endpoint/falls"}],
       "identifier": [{"system": "https://fhir.nhs.uk/Id/dos-service-id", "value": "2000099994"}],
       "category": [{"coding": [{"system": "https://fhir.nhs.uk/CodeSystem/usecases-categories-bars", "code": "a4t2"}]}],
       "providedBy": {"identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "X26"}}}
  - name: put-healthcare-service
    summary: It takes no new referrals
    operation: PutHealthcareService
    as: app:bars:X26
    parameters: &team {id: THE-SERVICE}
    body: |
      {"resourceType": "HealthcareService", "name": "Halifax Falls Team", "active": false, "endpoint": [{"reference": "Endpoint/falls"}],
       "identifier": [{"system": "https://fhir.nhs.uk/Id/dos-service-id", "value": "2000099994"}],
       "category": [{"coding": [{"system": "https://fhir.nhs.uk/CodeSystem/usecases-categories-bars", "code": "a4t2"}]}],
       "providedBy": {"identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "X26"}}}
  - {name: read-healthcare-service, summary: Read it, operation: ReadHealthcareService, as: "app:bars:X26", parameters: *team}
  - {name: read-endpoint, summary: Read its endpoint, operation: ReadEndpoint, as: "app:bars:X26", parameters: *falls}
  - name: search-healthcare-services
    summary: The services of X26
    operation: SearchHealthcareServices
    as: app:bars:X26
    parameters: {HealthcareService.providedBy: "https://fhir.nhs.uk/Id/ods-organization-code|X26"}
  - name: search-endpoints
    summary: The endpoint of a service
    operation: SearchEndpoints
    as: app:bars:X26
    parameters: {"_has:HealthcareService.Identifier": "https://fhir.nhs.uk/Id/dos-service-id|2000099994"}
  - {name: delete-healthcare-service, summary: Remove the falls team, operation: DeleteHealthcareService, as: "app:bars:X26", parameters: *team}
  - {name: delete-endpoint, summary: Remove its endpoint, operation: DeleteEndpoint, as: "app:bars:X26", parameters: *falls}
