tags: {Preferences: Opt-out}
defaults:
  reads: {types: [application/fhir+json, application/json+fhir]}
operations:
  CreateConsent: {headers: {Location: Ends in the Consent's id.}}
signatures:
  CreateConsent: {request: STU3Consent, response: STU3Consent}
  FindConsent: {response: STU3Bundle}
  ReadConsent: {response: STU3Consent}
  ReadConsentHistory: {response: STU3Bundle}
  ReadConsentVersion: {response: STU3Consent}
  UpdateConsent: {request: STU3Consent, response: STU3Consent}
examples:
  - name: create-consent
    summary: Megan Kenworth opts out
    operation: CreateConsent
    as: user:ndop
    status: 201
    gives: {785f7cc6-f63b-41fc-9bd4-2d09df5606f9: "header:Location"}
    body: |
      {
        "resourceType": "Consent",
        "extension": [{
          "url": "https://fhir.nhs.uk/STU3/StructureDefinition/Extension-NDOP-OptOutSource-1",
          "valueCodeableConcept": {"coding": [{"system": "https://fhir.nhs.uk/STU3/CodeSystem/NDOP-OptOutSource-1", "code": "OP"}]}
        }],
        "status": "active", "patient": {"reference": "https://demographics.spineservices.nhs.uk/STU3/Patient/9993997404"},
        "dateTime": "2017-12-14T11:15:33+00:00", "consentingParty": [{"reference": "https://demographics.spineservices.nhs.uk/STU3/Patient/9993997404"}],
        "organization": [{"reference": "https://directory.spineservices.nhs.uk/STU3/Organization/X26"}],
        "policy": [{"authority": "https://www.gov.uk/", "uri": "https://www.gov.uk/government/publications/review-of-data-security-consent-and-opt-outs"}],
        "purpose": [{"system": "https://snomed.info/sct", "code": "370856009"}]
      }
  - {name: find-consent, summary: Hers, operation: FindConsent, as: user:ndop, parameters: {patient: "https://demographics.spineservices.nhs.uk/STU3/Patient/9993997404"}}
  - {name: read-consent, summary: Read it, operation: ReadConsent, as: user:ndop, parameters: &consent {id: 785f7cc6-f63b-41fc-9bd4-2d09df5606f9}}
  - name: update-consent
    summary: She allows sharing again
    operation: UpdateConsent
    as: user:ndop
    parameters: *consent
    body: |
      {
        "resourceType": "Consent",
        "extension": [{
          "url": "https://fhir.nhs.uk/STU3/StructureDefinition/Extension-NDOP-OptOutSource-1",
          "valueCodeableConcept": {"coding": [{"system": "https://fhir.nhs.uk/STU3/CodeSystem/NDOP-OptOutSource-1", "code": "OP"}]}
        }],
        "status": "inactive", "patient": {"reference": "https://demographics.spineservices.nhs.uk/STU3/Patient/9993997404"},
        "dateTime": "2017-12-14T11:15:33+00:00", "consentingParty": [{"reference": "https://demographics.spineservices.nhs.uk/STU3/Patient/9993997404"}],
        "organization": [{"reference": "https://directory.spineservices.nhs.uk/STU3/Organization/X26"}],
        "policy": [{"authority": "https://www.gov.uk/", "uri": "https://www.gov.uk/government/publications/review-of-data-security-consent-and-opt-outs"}],
        "purpose": [{"system": "https://snomed.info/sct", "code": "370856009"}]
      }
  - {name: read-consent-history, summary: Both versions, operation: ReadConsentHistory, as: user:ndop, parameters: *consent}
  - {name: read-consent-version, summary: The first version, operation: ReadConsentVersion, as: user:ndop, parameters: {<<: *consent, version: "1"}}
