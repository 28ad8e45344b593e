package storage

// patientDictionary holds the text that most Patients share: FHIR's element names, and the URLs and codes of UK Core. It
// has no names, places or dates, so that it suits any population. The most frequent text comes last, where references
// to it are shortest.
//
// Stored records refer to it by offset, so it must never change. Add another dictionary with a new number instead.
const patientDictionary = `"text":{"status":"generated","div":"<div xmlns=\"http://www.w3.org/1999/xhtml\">` +
	`"maritalStatus":{"coding":[{"system":"http://terminology.hl7.org/CodeSystem/v3-MaritalStatus","code":"` +
	`{"type":{"coding":[{"system":"http://terminology.hl7.org/CodeSystem/v2-0203","code":"` +
	`"communication":[{"language":{"coding":[{"system":"urn:ietf:bcp:47","code":"` +
	`"link":[{"other":{"reference":"Patient/"},"type":"replaced-by"}],"active":true,"lastUpdated":"` +
	`"profile":["https://fhir.hl7.org.uk/StructureDefinition/UKCore-Patient"],"multipleBirthBoolean":false,` +
	`"contact":[{"id":"","relationship":[{"coding":[{"system":"http://terminology.hl7.org/CodeSystem/v2-0131",` +
	`"code":"C","display":"Emergency Contact"}]}],"managingOrganization":{"multipleBirthInteger":1,"suffix":["` +
	`{"url":"http://hl7.org/fhir/StructureDefinition/patient-birthPlace","valueAddress":{"city":"","district":"",` +
	`"country":"","state":"Extension-PDS-RemovalFromRegistration"EthnicCategory"OtherContactSystem"` +
	`MedicalApplianceSupplier"PreferredDispenserOrganization"` +
	`ContactPreference","extension":[{"url":"PreferredWrittenCommunicationFormat"PreferredContactMethod"` +
	`PreferredContactTimes"NHSCommunication","extension":[{"url":"language"HumanLanguage"` +
	`{"url":"interpreterRequired","valueBoolean":true}]}` +
	`"deceasedDateTime":"T00:00:00+00:00"DeathNotificationStatus","extension":[{"url":"deathNotificationStatus",` +
	`"display":"Formal - death notice received from Registrar of Deaths"}]}},` +
	`{"url":"systemEffectiveDate","valueDateTime":"` +
	`{"history":{"name":[{"id":"","end":"20{"history":{"address":[{"id":"` +
	`"]}],"gender":"female","birthDate":"19` +
	`"},"system":"email","use":"home","value":""},"system":"phone","use":"mobile","value":"07` +
	patientStart + `","identifier":[{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"","extension":[{"url":` +
	`"https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-NHSNumberVerificationStatus",` +
	`"valueCodeableConcept":{"coding":[{"system":` +
	`"https://fhir.hl7.org.uk/CodeSystem/UKCore-NHSNumberVerificationStatus","version":"1.0.0","code":"01",` +
	`"display":"Number present and verified"}]}}]}],"meta":{"versionId":"1","security":[{"system":` +
	`"http://terminology.hl7.org/CodeSystem/v3-Confidentiality","code":"U","display":"unrestricted"}]},` +
	`"name":[{"id":"","use":"usual","period":{"start":"19"},"given":[""],"family":"","prefix":["Mr"]}],` +
	`"gender":"male","birthDate":"19","address":[{"id":"","use":"home","period":{"start":"20"},"line":[""],` +
	`"postalCode":"","extension":[{"url":"https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-AddressKey",` +
	`"extension":[{"url":"type","valueCoding":{"system":"https://fhir.hl7.org.uk/CodeSystem/UKCore-AddressKeyType",` +
	`"code":"PAF"}},{"url":"value","valueString":""}]}]}],"telecom":[{"id":""},"system":"phone","use":"home",` +
	`"value":"01"}],"generalPractitioner":[{"id":"","type":"Organization","identifier":{"system":` +
	`"https://fhir.nhs.uk/Id/ods-organization-code","value":""}}}],"extension":[{"url":` +
	`"https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-NominatedPharmacy","valueReference":` +
	`{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"F"}}}]}`

// patientStart is how most Patients begin. Its offset is part of the dictionary.
const patientStart = `{"resourceType":"Patient","id":"`
