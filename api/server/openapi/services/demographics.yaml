tags: {Demographics: Demographics}
defaults:
  reads: {types: [application/json, application/fhir+json]}
operations:
  ReadPatient:
    headers: {ETag: "The record's version, for If-Match.", Vertebra-Position: "The position of this read. Send it with a later read to get data at least as new."}
  SearchPatients:
    parameters:
      - name: identifier
        in: query
        description: "https://fhir.nhs.uk/Id/nhs-number|<NHS number>. It must be the only criterion, and the rules of a read apply."
  SearchPatientsByForm:
    route: POST /personal-demographics/FHIR/R4/Patient/_search
    summary: Search for patients, with the parameters in a form.
    description: It is the same as the GET with these parameters and those of the URL.
    parameters:
      - {name: X-Request-ID, in: header, required: true, description: A UUID.}
      - {name: NHSD-Session-URID, in: header, description: "The user's role, for users with several."}
    reads: {schema: PatientSearch, types: [application/x-www-form-urlencoded]}
  PatchPatient:
    description: The body may also be the bare array of operations. If-Match names the version that they apply to.
    reads: {schema: Patches, types: [application/json-patch+json]}
    headers: {ETag: The new version.}
  CreatePatient:
    description: If the details match existing patients, the response is 200 with an OperationOutcome, and no person is created.
signatures:
  CreatePatient: {request: Patient, statuses: {200: OperationOutcome, 201: Patient}}
  MatchPatient: {request: Parameters, response: Bundle}
  PatchPatient: {response: Patient}
  ProcessBirthDetails: {request: Bundle, statuses: {200: OperationOutcome, 201: Patient}}
  ReadCoverage: {response: Bundle, required: ["subscriber:identifier"]}
  ReadPatient: {response: Patient}
  ReadPatientVersion: {response: Patient}
  ReadRelatedPersons: {response: Bundle}
  ReplaceCoverage: {request: Coverage, response: Bundle}
  SearchPatients: {response: Bundle | OperationOutcome}
  SearchPatientsByForm: {response: Bundle | OperationOutcome}
schemas:
  PatientSearch:
    type: object
    description: Any other parameter of the GET is accepted too.
    additionalProperties: true
    properties:
      identifier: {type: string}
      family: {type: string}
      given: {type: string}
      gender: {type: string}
      birthdate: {type: string}
      address-postalcode: {type: string}
  Patches:
    type: object
    required: [patches]
    properties:
      patches:
        type: array
        items:
          type: object
          required: [op, path]
          properties: {op: {type: string, enum: [add, remove, replace, test]}, path: {type: string}, value: {}}
examples:
  - {name: read-patient, summary: Read Megan Kenworth, operation: ReadPatient, as: user:clinician, parameters: {nhsNumber: "9993997404"}, gives: {'W/"3"': "header:ETag"}}
  - name: search-patients
    summary: By family name and birth date
    operation: SearchPatients
    as: user:clinician
    parameters: {family: Kenworth, birthdate: eq1987-10-21}
  - name: search-patients-fuzzy
    summary: By a misspelt name
    operation: SearchPatients
    as: user:clinician
    parameters: {family: Kennworth, given: Meghan, birthdate: eq1987-10-21, _fuzzy-match: "true"}
  - name: search-patients-by-number
    summary: By NHS number
    operation: SearchPatients
    as: user:clinician
    parameters: {identifier: "https://fhir.nhs.uk/Id/nhs-number|9993997404"}
  - name: search-patients-by-form
    summary: Without her details in a URL
    operation: SearchPatientsByForm
    as: user:clinician
    body: '{"family": "Kenworth", "birthdate": "eq1987-10-21"}'
  - name: match-patient
    summary: By a Patient with a misspelt name
    operation: MatchPatient
    as: user:clinician
    body: |
      {
        "resourceType": "Parameters",
        "parameter": [
          {
            "name": "resource",
            "resource": {"resourceType": "Patient", "name": [{"family": "Kennworth", "given": ["Megan"]}], "gender": "female", "birthDate": "1987-10-21"}
          },
          {"name": "count", "valueInteger": 3}
        ]
      }
  - name: patch-patient
    summary: Add an email address
    operation: PatchPatient
    as: user:clinician
    parameters: {nhsNumber: "9993997404", If-Match: 'W/"3"'}
    gives: {'W/"3"': "header:ETag", 'W/"4"': "header:ETag"}
    body: |
      {"patches": [{"op": "add", "path": "/telecom/-", "value": {"system": "email", "use": "work", "value": "megan@example.com"}}]}
  - name: create-patient
    summary: Register an adult
    operation: CreatePatient
    as: user:clinician
    status: 201
    body: |
      {
        "resourceType": "Patient",
        "name": [{"use": "usual", "family": "Okonedo", "given": ["Tomasz"], "period": {"start": "2020-01-01"}}],
        "gender": "male", "birthDate": "1984-03-09",
        "address": [{"use": "home", "line": ["4 Canal Wharf", "", "", "Leeds"], "postalCode": "LS11 5PS", "period": {"start": "2020-01-01"}}],
        "extension": [{
          "url": "https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-RegisteringAuthority",
          "extension": [
            {"url": "registeringAuthorityType", "valueCodeableConcept": {"coding": [{"system": "https://fhir.nhs.uk/CodeSystem/UKCore-RegisteringAuthorityType", "code": "x"}]}},
            {"url": "organisationIdentifier", "valueString": "A83008"}
          ]
        }]
      }
  - {name: read-related, summary: Her next of kin, operation: ReadRelatedPersons, as: user:clinician, parameters: {nhsNumber: "9993997404"}}
  - name: replace-coverage
    summary: She records her card
    operation: ReplaceCoverage
    as: patient-access:9993997404
    parameters: {If-Match: 'W/"4"'}
    status: 201
    body: |
      {
        "resourceType": "Coverage", "status": "active", "identifier": [{"value": "UK 123/45"}],
        "subscriber": {"identifier": {"value": "9993997404"}}, "beneficiary": {"identifier": {"value": "9993997404"}},
        "period": {"end": "2040-01-01"}, "payor": [{"identifier": {"value": "NHSBSA"}}]
      }
  - {name: read-coverage, summary: She reads it, operation: ReadCoverage, as: "patient-access:9993997404", parameters: {"subscriber:identifier": "9993997404"}}
  - name: register-birth
    summary: She has a daughter
    operation: ProcessBirthDetails
    as: user:clinician
    status: 201
    gives: {THE-BABY: id}
    body: |
      {
        "resourceType": "Bundle", "type": "transaction",
        "entry": [
          {
            "resource": {
              "resourceType": "Patient", "name": [{"use": "usual", "period": {"start": "2025-05-30"}, "given": ["Zadie"], "family": "Kenworth"}],
              "gender": "female", "birthDate": "2025-05-30",
              "address": [{"use": "home", "period": {"start": "2025-05-30"}, "line": ["12 Mill Lane", "", "", "Shipley"], "postalCode": "BD17 0EF"}],
              "extension": [{
                "url": "https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-RegisteringAuthority",
                "extension": [
                  {
                    "url": "registeringAuthorityType",
                    "valueCodeableConcept": {"coding": [{"system": "https://fhir.nhs.uk/CodeSystem/UKCore-RegisteringAuthorityType", "code": "x"}]}
                  },
                  {"url": "organisationIdentifier", "valueString": "Y12345"}
                ]
              }],
              "multipleBirthInteger": 1,
              "_birthDate": {
                "extension": [{"url": "http://hl7.org/fhir/StructureDefinition/patient-birthTime", "valueDateTime": "2025-05-30T11:59:00+00:00"}]
              }
            }
          },
          {
            "resource": {
              "resourceType": "Observation", "code": {"coding": [{"system": "http://snomed.info/sct", "code": "364589006"}]},
              "valueQuantity": {"value": 3552, "unit": "g"}
            }
          },
          {
            "resource": {
              "resourceType": "Observation", "code": {"coding": [{"system": "http://snomed.info/sct", "code": "237364002"}]},
              "valueCodeableConcept": {"coding": [{"code": "1"}]}
            }
          },
          {
            "resource": {
              "resourceType": "Observation", "code": {"coding": [{"system": "http://snomed.info/sct", "code": "268477000"}]}, "valueQuantity": {"value": 38}
            }
          },
          {"resource": {"resourceType": "Observation", "code": {"coding": [{"system": "http://snomed.info/sct", "code": "246435002"}]}, "valueInteger": 1}},
          {
            "resource": {
              "resourceType": "Observation", "code": {"coding": [{"system": "http://snomed.info/sct", "code": "66091009"}]},
              "valueCodeableConcept": {"coding": [{"code": "N"}]}
            }
          },
          {"resource": {"resourceType": "RelatedPerson", "relationship": [{"coding": [{"code": "GESTM"}]}]}},
          {
            "resource": {
              "resourceType": "Patient", "identifier": [{"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}], "birthDate": "1987-10-21"
            }
          },
          {"resource": {"resourceType": "Organization"}},
          {"resource": {"resourceType": "Location"}},
          {"resource": {"resourceType": "CareTeam"}},
          {"resource": {"resourceType": "Practitioner"}}
        ]
      }
