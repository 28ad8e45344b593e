tags: {EReferrals: e-Referrals}
defaults:
  reads: {types: [application/fhir+json, application/json]}
  parameters:
    - name: NHSD-End-User-Organisation-ODS
      in: header
      example: A83008
      description: The ODS code of the token's organisation. Required of healthcare workers.
    - name: NHSD-eRS-Business-Function
      in: header
      example: REFERRING_CLINICIAN
      description: Starts with REFERRING_ or SERVICE_PROVIDER_, to suit the operation. Required of healthcare workers.
operations:
  AcceptEReferral: &versioned
    headers: {ETag: The new version.}
    parameters:
      - {name: If-Match, in: header, required: true, example: 'W/"2"', description: The referral's current version.}
  RejectEReferral: *versioned
  CancelEReferral: *versioned
signatures:
  AcceptEReferral: {response: STU3ReferralRequest}
  BookEReferral: {request: STU3Appointment, response: STU3Appointment}
  CancelEReferral: {request: STU3Parameters, response: STU3Parameters}
  CreateEReferral: {request: STU3Parameters, response: STU3ReferralRequest}
  FetchWorklist: {request: STU3Parameters, response: STU3List}
  ReadEReferral: {response: STU3ReferralRequest}
  ReadEReferralVersion: {response: STU3ReferralRequest}
  RejectEReferral: {request: STU3Parameters, response: STU3ReferralRequest}
  SearchEReferralSlots: {response: STU3Bundle, required: ["schedule.actor:HealthcareService"]}
  SearchServicesForPatient: {request: STU3Parameters, response: STU3List}
examples:
  - name: search-services-for-patient
    summary: A GP looks for a skin clinic for Megan Kenworth
    operation: SearchServicesForPatient
    as: user:clinician
    body: |
      {"resourceType": "Parameters", "parameter": [
        {"name": "patient", "valueIdentifier": {"system": "http://fhir.nhs.net/Id/nhs-number", "value": "9993997404"}},
        {"name": "searchCriteria", "resource": {"resourceType": "Parameters", "parameter": [
          {"name": "specialty", "valueCoding": {"code": "DERMATOLOGY"}},
          {"name": "postcode", "valueString": "HX1 5ER"}]}}]}
  - name: create-e-referral
    summary: The GP shortlists two clinics
    operation: CreateEReferral
    as: user:clinician
    status: 201
    gives: {THE-UBRN: id}
    body: |
      {"resourceType": "Parameters", "parameter": [
        {"name": "patient", "valueIdentifier": {"system": "http://fhir.nhs.net/Id/nhs-number", "value": "9993997404"}},
        {"name": "shortlist", "resource": {"resourceType": "List", "status": "current", "mode": "snapshot",
          "contained": [{"resourceType": "Parameters", "id": "criteria", "parameter": [
            {"name": "priority", "valueCoding": {"code": "ROUTINE"}},
            {"name": "specialty", "valueCoding": {"code": "DERMATOLOGY"}}]}],
          "entry": [
            {"item": {"identifier": {"system": "http://fhir.nhs.net/Id/ers-service", "value": "2000100001"}}},
            {"item": {"identifier": {"system": "http://fhir.nhs.net/Id/ers-service", "value": "2000100002"}}}]}}]}
  - name: read-e-referral
    summary: The GP reads the referral
    operation: ReadEReferral
    as: user:clinician
    parameters: {ubrn: THE-UBRN}
  - name: read-e-referral-version
    summary: The GP reads its first version, which is still current
    operation: ReadEReferralVersion
    as: user:clinician
    parameters: {ubrn: THE-UBRN, version: "1"}
  - name: fetch-worklist
    summary: The practice's referrals that await a booking
    operation: FetchWorklist
    as: user:clinician
    body: |
      {"resourceType": "Parameters", "parameter": [
        {"name": "listType", "valueCodeableConcept": {"coding": [{"code": "AWAITING_BOOKING"}]}}]}
  - name: search-e-referral-slots
    summary: The free slots of the first clinic
    operation: SearchEReferralSlots
    as: user:clinician
    parameters: {"schedule.actor:HealthcareService": "2000100001"}
    gives: {THE-SLOT: entry.0.resource.id, THE-START: entry.0.resource.start, THE-END: entry.0.resource.end}
  - name: book-e-referral
    summary: The GP books the earliest
    operation: BookEReferral
    as: user:clinician
    status: 201
    body: |
      {"resourceType": "Appointment", "status": "booked", "start": "THE-START", "end": "THE-END",
       "slot": [{"reference": "Slot/THE-SLOT"}], "incomingReferral": [{"reference": "ReferralRequest/THE-UBRN/_history/1"}],
       "participant": [
        {"actor": {"identifier": {"system": "http://fhir.nhs.net/Id/ers-service", "value": "2000100001"}}, "status": "accepted"},
        {"actor": {"identifier": {"system": "http://fhir.nhs.net/Id/nhs-number", "value": "9993997404"}}, "status": "accepted"}]}
  - name: reject-e-referral
    summary: The clinic asks for more information
    operation: RejectEReferral
    as: user:clinician:X26
    parameters: {ubrn: THE-UBRN, NHSD-End-User-Organisation-ODS: X26, NHSD-eRS-Business-Function: SERVICE_PROVIDER_CLINICIAN}
    body: |
      {"resourceType": "Parameters", "parameter": [
        {"name": "rejectionReason", "valueCoding": {"code": "FURTHER_INFORMATION_REQUIRED"}},
        {"name": "rejectionComments", "valueString": "Please send a photograph"}]}
  - name: book-e-referral-again
    summary: The GP books again
    operation: BookEReferral
    as: user:clinician
    status: 201
    body: |
      {"resourceType": "Appointment", "status": "booked", "start": "THE-START", "end": "THE-END",
       "slot": [{"reference": "Slot/THE-SLOT"}], "incomingReferral": [{"reference": "ReferralRequest/THE-UBRN/_history/3"}],
       "participant": [
        {"actor": {"identifier": {"system": "http://fhir.nhs.net/Id/ers-service", "value": "2000100001"}}, "status": "accepted"},
        {"actor": {"identifier": {"system": "http://fhir.nhs.net/Id/nhs-number", "value": "9993997404"}}, "status": "accepted"}]}
  - name: accept-e-referral
    summary: The clinic accepts the referral
    operation: AcceptEReferral
    as: user:clinician:X26
    parameters:
      {ubrn: THE-UBRN, If-Match: 'W/"4"', NHSD-End-User-Organisation-ODS: X26, NHSD-eRS-Business-Function: SERVICE_PROVIDER_CLINICIAN}
  - name: cancel-e-referral
    summary: The GP cancels it
    operation: CancelEReferral
    as: user:clinician
    parameters: {ubrn: THE-UBRN, If-Match: 'W/"5"'}
    body: |
      {"resourceType": "Parameters", "parameter": [{"name": "cancellationReason", "valueCoding": {"code": "NO_LONGER_REQUIRED"}}]}
