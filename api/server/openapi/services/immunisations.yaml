tags: {Immunisations: Vaccinations}
defaults:
  reads: {types: [application/fhir+json, application/json]}
operations:
  CreateImmunization: {answers: {schema: none}, headers: {Location: Ends in the record's id., E-Tag: Its version.}}
  ReadImmunization: {headers: {E-Tag: Its version.}}
  UpdateImmunization:
    answers: {schema: none}
    headers: {E-Tag: Its new version.}
    parameters:
      - {name: E-Tag, in: header, required: true, example: "1", description: The version that is replaced.}
  DeleteImmunization: {answers: {schema: none}}
  SearchImmunizationsByForm: {reads: {schema: ImmunizationSearch, types: [application/x-www-form-urlencoded]}}
signatures:
  CreateImmunization: {request: Immunization}
  ReadImmunization: {response: Immunization}
  SearchImmunizations: {response: Bundle}
  SearchImmunizationsByForm: {response: Bundle}
  UpdateImmunization: {request: Immunization}
schemas:
  ImmunizationSearch:
    type: object
    properties:
      patient.identifier: {type: string}
      -immunization.target: {type: string}
      target-disease: {type: string}
      -date.from: {type: string}
      -date.to: {type: string}
      identifier: {type: string}
      _elements: {type: string}
examples:
  - name: create-immunization
    summary: Megan Kenworth has had her flu vaccine
    operation: CreateImmunization
    as: app:imms
    status: 201
    gives: {THE-ID: "header:Location"}
    body: |
      {
        "resourceType": "Immunization", "status": "completed", "primarySource": true,
        "identifier": [{"system": "https://pharmacy.example/vaccinations", "value": "flu-0417"}],
        "contained": [{
          "resourceType": "Patient", "id": "pat", "identifier": [{"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}],
          "name": [{"family": "Kenworth", "given": ["Megan"]}], "gender": "female", "birthDate": "1987-10-21", "address": [{"postalCode": "LS7 4QT"}]
        }],
        "patient": {"reference": "#pat"}, "occurrenceDateTime": "2025-11-04T10:20:00+00:00", "recorded": "2025-11-04",
        "extension": [{
          "url": "https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-VaccinationProcedure",
          "valueCodeableConcept": {"coding": [{"system": "http://snomed.info/sct", "code": "822851000000102"}]}
        }],
        "vaccineCode": {"coding": [{"system": "http://terminology.hl7.org/CodeSystem/v3-NullFlavor", "code": "UNK"}]},
        "location": {"identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "A83008"}},
        "performer": [{"actor": {"type": "Organization", "identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "A83008"}}}],
        "protocolApplied": [{"targetDisease": [{"coding": [{"system": "http://snomed.info/sct", "code": "6142004"}]}], "doseNumberPositiveInt": 1}]
      }
  - {name: read-immunization, summary: Read it, operation: ReadImmunization, as: app:imms, parameters: &dose {id: THE-ID}}
  - name: update-immunization
    summary: Add the lot number
    operation: UpdateImmunization
    as: app:imms
    parameters: *dose
    body: |
      {
        "id": "THE-ID", "lotNumber": "LOT-7731",
        "resourceType": "Immunization", "status": "completed", "primarySource": true,
        "identifier": [{"system": "https://pharmacy.example/vaccinations", "value": "flu-0417"}],
        "contained": [{
          "resourceType": "Patient", "id": "pat", "identifier": [{"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}],
          "name": [{"family": "Kenworth", "given": ["Megan"]}], "gender": "female", "birthDate": "1987-10-21", "address": [{"postalCode": "LS7 4QT"}]
        }],
        "patient": {"reference": "#pat"}, "occurrenceDateTime": "2025-11-04T10:20:00+00:00", "recorded": "2025-11-04",
        "extension": [{
          "url": "https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-VaccinationProcedure",
          "valueCodeableConcept": {"coding": [{"system": "http://snomed.info/sct", "code": "822851000000102"}]}
        }],
        "vaccineCode": {"coding": [{"system": "http://terminology.hl7.org/CodeSystem/v3-NullFlavor", "code": "UNK"}]},
        "location": {"identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "A83008"}},
        "performer": [{"actor": {"type": "Organization", "identifier": {"system": "https://fhir.nhs.uk/Id/ods-organization-code", "value": "A83008"}}}],
        "protocolApplied": [{"targetDisease": [{"coding": [{"system": "http://snomed.info/sct", "code": "6142004"}]}], "doseNumberPositiveInt": 1}]
      }
  - name: search-immunizations
    summary: Her flu and COVID vaccinations
    operation: SearchImmunizations
    as: user:clinician
    parameters: {patient.identifier: "https://fhir.nhs.uk/Id/nhs-number|9993997404", -immunization.target: "FLU,COVID"}
  - name: search-immunizations-by-form
    summary: The same without the number in a URL
    operation: SearchImmunizationsByForm
    as: user:clinician
    body: '{"patient.identifier": "https://fhir.nhs.uk/Id/nhs-number|9993997404", "-immunization.target": "FLU,COVID"}'
  - {name: delete-immunization, summary: It was recorded in error, operation: DeleteImmunization, as: app:imms, status: 204, parameters: *dose}
