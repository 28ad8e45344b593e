# What the FHIR services share. The schemas of resources are rendered from HL7's definitions.
schemas:
  Resource:
    type: object
    description: A FHIR resource.
    additionalProperties: true
    properties: {resourceType: &text {type: string}, id: *text}
# MessageDefinition is left out, because its national form has a list where FHIR has one value.
nested: [
  AllergyIntolerance, Basic, CarePlan, CareTeam, Communication, CommunicationRequest, Composition, Condition, Device,
  DiagnosticReport, EpisodeOfCare, Flag, ImmunizationRecommendation, List, Location, MeasureReport, Medication,
  MedicationDispense, MedicationRequest, MedicationStatement, MessageHeader, Observation,
  Organization, Practitioner, PractitionerRole, Procedure, Provenance, RelatedPerson, RequestGroup, Schedule, Slot,
  Specimen,
  STU3Encounter, STU3HealthcareService, STU3Immunization, STU3MessageHeader, STU3Organization, STU3Patient,
  STU3Procedure, STU3Schedule, STU3Slot
]
