tags: {AccessRecord: Access record}
signatures:
  FindAccesses: {response: Bundle, required: [patient]}
examples:
  - {name: find-accesses, summary: Megan Kenworth asks, operation: FindAccesses, as: "patient-access:9993997404", parameters: {patient: "https://fhir.nhs.uk/Id/nhs-number|9993997404"}}
