tags: {PatientPrescriptions: Prescriptions for patients}
signatures:
  ListOwnPrescriptions: {response: Bundle}
examples:
  - {name: own-prescriptions, summary: A patient lists their prescriptions, operation: ListOwnPrescriptions, as: "patient-access:9993997404"}
