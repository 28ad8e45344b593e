tags: {Implants: Implants}
defaults:
  reads: {types: [application/fhir+json, application/json]}
operations:
  UpdateImplant:
    headers: {ETag: The new version.}
    parameters:
      - {name: If-Match, in: header, required: true, example: 'W/"1"', description: The version that is replaced.}
signatures:
  CreateImplant: {request: DeviceUseStatement, response: DeviceUseStatement}
  ReadImplant: {response: DeviceUseStatement}
  SearchImplants: {response: Bundle, required: ["patient:identifier"]}
  UpdateImplant: {request: DeviceUseStatement, response: DeviceUseStatement}
examples:
  - name: create-implant
    summary: Record a hip implant from its barcode
    operation: CreateImplant
    as: app:implants
    status: 201
    gives: {THE-ID: "header:Location"}
    body: |
      {
        "resourceType": "DeviceUseStatement",
        "status": "active",
        "subject": {"identifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}},
        "timingPeriod": {"start": "2024-11-04"},
        "bodySite": {"text": "left hip"},
        "device": {"reference": "#d"},
        "contained": [{
          "resourceType": "Device",
          "id": "d",
          "udiCarrier": [{"carrierHRF": "(01)05012345678900(10)H-4471(21)S1"}]
        }]
      }
  - name: read-implant
    summary: Read the record
    operation: ReadImplant
    as: user:clinician
    parameters: {id: THE-ID}
  - name: search-implants
    summary: List the patient's implants
    operation: SearchImplants
    as: user:clinician
    parameters: {"patient:identifier": "https://fhir.nhs.uk/Id/nhs-number|9993997404"}
  - name: remove-implant
    summary: Record its removal
    operation: UpdateImplant
    as: app:implants
    parameters: {id: THE-ID}
    body: |
      {
        "resourceType": "DeviceUseStatement",
        "status": "completed",
        "subject": {"identifier": {"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}},
        "timingPeriod": {"start": "2024-11-04", "end": "2025-06-02"},
        "bodySite": {"text": "left hip"},
        "device": {"reference": "#d"},
        "contained": [{
          "resourceType": "Device",
          "id": "d",
          "udiCarrier": [{"carrierHRF": "(01)05012345678900(10)H-4471(21)S1"}]
        }]
      }
