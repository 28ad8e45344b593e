package storage

// messageDictionary holds the text that clinical messages share: FHIR's element names, the URLs and codes of the national
// profiles, and common words of medicine. It has no names of people or places. It was written from the project's own
// templates and from the profiles, and not trained on a sample.
//
// Stored records refer to it by offset, so it must never change. Add another dictionary with a new number instead.
const messageDictionary = "" +
	// The XML of a signature, which is in base64 in an order.
	`<Signature xmlns="http://www.w3.org/2000/09/xmldsig#"><SignedInfo xmlns="http://www.w3.org/2000/09/xmldsig#">` +
	`<CanonicalizationMethod Algorithm="http://www.w3.org/2001/10/xml-exc-c14n#"></CanonicalizationMethod>` +
	`<SignatureMethod Algorithm="http://www.w3.org/2001/04/xmldsig-more#rsa-sha256"></SignatureMethod><Reference>` +
	`<Transforms><Transform Algorithm="http://www.w3.org/2001/10/xml-exc-c14n#"></Transform></Transforms>` +
	`<DigestMethod Algorithm="http://www.w3.org/2001/04/xmlenc#sha256"></DigestMethod><DigestValue></DigestValue>` +
	`</Reference></SignedInfo><SignatureValue></SignatureValue><KeyInfo><X509Data><X509Certificate>` +
	`</X509Certificate></X509Data></KeyInfo></Signature>` +
	// Pointers.
	`{"resourceType":"DocumentReference","id":"","masterIdentifier":{"system":"","value":""},"status":"current",` +
	`"docStatus":"final","type":{"coding":[{"system":"http://snomed.info/sct","code":"736253002","display":"Mental ` +
	`health crisis plan"}]},"category":[{"coding":[{"system":"http://snomed.info/sct","code":"734163000",` +
	`"display":"Care plan"}]}],"subject":{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":""}},` +
	`"date":"20","author":[{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":""}}],` +
	`"custodian":{"identifier":{"system":"https://fhir.nhs.uk/Id/nhsSpineASID","value":""}},"description":"",` +
	`"securityLabel":[{"coding":[{"system":"http://terminology.hl7.org/CodeSystem/v3-Confidentiality","code":"",` +
	`"content":[{"attachment":{"contentType":"application/pdf","language":"en-GB","url":"https://.pdf","size":,` +
	`"hash":"","title":"","creation":"20"},"format":{"system":"https://fhir.nhs.uk/England/CodeSystem/England-NRLFo` +
	`rmatCode","code":"urn:nhs-ic:unstructured","display":"Unstructured Document"},` +
	`"extension":[{"url":"https://fhir.nhs.uk/England/StructureDefinition/Extension-England-ContentStability",` +
	`"valueCodeableConcept":{"coding":[{"system":"https://fhir.nhs.uk/England/CodeSystem/England-NRLContentStabilit` +
	`y","code":"static","display":"Static"}]}},{"url":"https://fhir.nhs.uk/England/StructureDefinition/Extension-En` +
	`gland-NRLRetrievalMechanism"}]}],"context":{"period":{"start":"20"},` +
	`"practiceSetting":{"coding":[{"system":"http://snomed.info/sct","code":"",` +
	`"sourcePatientInfo":{"related":[{"identifier":{` +
	// Laboratory results and referrals.
	`"meta":{"versionId":"1","profile":["https://fhir.hl7.org.uk/StructureDefinition/UKCore-"],` +
	`"lastUpdated":"20{"resourceType":"DiagnosticReport","id":"","basedOn":[{"reference":"ServiceRequest/"}],` +
	`"status":"final","category":[{"coding":[{"system":"http://terminology.hl7.org/CodeSystem/v2-0074",` +
	`"code":"LAB"}]}],"issued":"20","specimen":[{"reference":"Specimen/"}],"result":[{"reference":"Observation/"}],` +
	`"conclusion":"","presentedForm":[{"contentType":"text/plain","data":"{"resourceType":"Specimen","id":"",` +
	`"accessionIdentifier":{"status":"available","receivedTime":"20",` +
	`"collection":{"collectedDateTime":"20"category":[{"coding":[{"system":"http://terminology.hl7.org/CodeSystem/o` +
	`bservation-category","code":"laboratory","display":"Laboratory"}]}],` +
	`"code":{"coding":[{"system":"http://loinc.org","code":"","valueQuantity":{"value":,"unit":"mmol/L",` +
	`"system":"http://unitsofmeasure.org","code":"mmol/L"},"interpretation":[{"coding":[{"system":"http://terminolo` +
	`gy.hl7.org/CodeSystem/v3-ObservationInterpretation","code":"N","display":"Normal"}]}],` +
	`"referenceRange":[{"low":{"value":},"high":{"value":}}],"hasMember":[{"component":[{"code":{"vital-signs"{"res` +
	`ourceType":"ServiceRequest","id":"","status":"active","intent":"plan",` +
	`"category":[{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/message-category-servicerequest",` +
	`"code":"referral"},{"system":"https://fhir.nhs.uk/CodeSystem/usecases-categories-bars","code":"",` +
	`"priority":"routine","occurrencePeriod":{"start":"20","supportingInfo":[{"reasonReference":[{"system":"https:/` +
	`/fhir.nhs.uk/CodeSystem/message-events-bars","code":"servicerequest-request"},` +
	`"system":"https://fhir.nhs.uk/CodeSystem/message-reason-bars","code":"new"}]},` +
	`"definition":"https://fhir.nhs.uk/MessageDefinition/bars-message-"https://fhir.nhs.uk/Id/dos-service-id"https:` +
	`//fhir.nhs.uk/Id/UBRN"{"resourceType":"Appointment","id":"","status":"booked","slot":[{"reference":"Slot/"}],` +
	`"participant":[{"actor":{"status":"accepted"}]{"resourceType":"HealthcareService",` +
	`"providedBy":{"resourceType":"Location","resourceType":"CarePlan","resourceType":"Consent",` +
	`"resourceType":"QuestionnaireResponse","linkId":"","answer":[{"valueString":""extension":[{"url":"https://fhir` +
	`.hl7.org.uk/StructureDefinition/Extension-UKCore-NHSNumberVerificationStatus",` +
	`"valueCodeableConcept":{"coding":[{"system":"https://fhir.hl7.org.uk/CodeSystem/UKCore-NHSNumberVerificationSt` +
	`atus","code":"01","display":"Number present and verified"}]}}],` +
	// Summaries.
	`{"resourceType":"Bundle","id":"","identifier":{"system":"https://tools.ietf.org/html/rfc4122","value":""},` +
	`"type":"searchset","timestamp":"20T00:00:00+00:00","total":,"entry":[{"fullUrl":"urn:uuid:",` +
	`"resource":{"resourceType":"Composition","id":"","meta":{"lastUpdated":"20"},` +
	`"identifier":{"system":"https://tools.ietf.org/html/rfc4122","value":""},"status":"final",` +
	`"type":{"coding":[{"system":"http://snomed.info/sct","code":"196981000000101","display":"General Practice ` +
	`Summary"}]},"category":[{"coding":[{"system":"http://snomed.info/sct","code":"163171000000105",` +
	`"display":"Care Professional Documentation"}]}],"subject":{"reference":"Patient/"},"date":"20",` +
	`"author":[{"reference":"PractitionerRole/"}],"title":"General Practice Summary",` +
	`"relatesTo":[{"code":"replaces","targetIdentifier":{"value":""}}],"section":[{"title":"Allergies and Adverse ` +
	`Reactions","code":{"coding":[{"code":"AllergiesHeader"}]},"text":{"status":"generated","div":"<div ` +
	`xmlns=\"http://www.w3.org/1999/xhtml\"><h2></h2><table id=\"\"><thead><tr><th>Date</th><th>Description</th>` +
	`<th>Certainty</th><th>Severity</th><th>Supporting Information</th></tr></thead><tbody><tr class=\"\"><td></td>` +
	`<td></td></tr><tr><td></td></tr></tbody></table></div>"},"entry":[{"reference":"Condition/"},` +
	`{"reference":"Observation/"}]},{"title":"Current Repeat Medications"<th>Type</th><th>Medication Item</th><th>` +
	`Dosage Instructions</th><th>Quantity</th><th>Last Issued</th><th>Status</th>Acute MedicationsDiscontinued ` +
	`Repeat MedicationsDiagnosesProblems and IssuesClinical Observations and FindingsInvestigation ` +
	`ResultsTreatmentsPersonal PreferencesSocial and Personal CircumstancesFamily HistoryLifestyle<ul><li></li><li>` +
	`</li></ul><p></p><br/>}},{"fullUrl":"urn:uuid:","resource":{"resourceType":"AllergyIntolerance","id":"",` +
	`"clinicalStatus":{"coding":[{"system":"http://terminology.hl7.org/CodeSystem/allergyintolerance-clinical",` +
	`"code":"active","display":"Active"}]},"verificationStatus":{"coding":[{"system":"http://terminology.hl7.org/Co` +
	`deSystem/allergyintolerance-verification","code":"confirmed","display":"Confirmed"}]},"type":"allergy",` +
	`"category":["medication"],"criticality":"high","code":{"coding":[{"system":"http://snomed.info/sct","code":"",` +
	`"display":"Allergy to penicillin"}]},"patient":{"reference":"Patient/"},` +
	`"reaction":[{"manifestation":[{"coding":[{"severity":"moderate"}},{"fullUrl":"urn:uuid:",` +
	`"resource":{"resourceType":"Condition","id":"","identifier":[{"value":""}],` +
	`"clinicalStatus":{"coding":[{"system":"http://terminology.hl7.org/CodeSystem/condition-clinical",` +
	`"code":"active","display":"Active"}]},"verificationStatus":{"coding":[{"system":"http://terminology.hl7.org/Co` +
	`deSystem/condition-ver-status","code":"confirmed"}]},"category":[{"coding":[{"system":"http://terminology.hl7.` +
	`org/CodeSystem/condition-category","code":"problem-list-item"}]}],` +
	`"code":{"coding":[{"system":"http://snomed.info/sct","code":"","display":""}],"text":""},` +
	`"subject":{"reference":"Patient/"},"encounter":{"reference":"Encounter/"},"onsetDateTime":"20",` +
	`"recordedDate":"20","recorder":{"reference":"Practitioner/"},"asserter":{"note":[{"text":""}]}},` +
	`{"fullUrl":"urn:uuid:","resource":{"resourceType":"MedicationStatement","id":"","status":"active",` +
	`"medicationCodeableConcept":{"coding":[{"system":"https://dmd.nhs.uk","code":"",` +
	`"effectivePeriod":{"start":"20"},"dateAsserted":"20","informationSource":{"dosage":[{"text":""}]}},` +
	`{"fullUrl":"urn:uuid:","resource":{"resourceType":"Observation","id":"",` +
	`"meta":{"profile":["https://fhir.nhs.uk/StructureDefinition/"]},"status":"final","effectiveDateTime":"20",` +
	`"performer":[{"reference":"Organization/"}]}},{"fullUrl":"urn:uuid:","resource":{"resourceType":"Encounter",` +
	`"id":"","status":"finished","class":{"system":"http://terminology.hl7.org/CodeSystem/v3-ActCode","code":"AMB",` +
	`"display":"ambulatory"},"class":{"system":"http://terminology.hl7.org/CodeSystem/v3-NullFlavor","code":"UNK",` +
	`"display":"Unknown"},"participant":[{"type":[{"coding":[{"system":"http://terminology.hl7.org/CodeSystem/v3-Pa` +
	`rticipationType","code":"AUT","display":"author"}]}],"period":{"start":"20"},` +
	`"individual":{"reference":"PractitionerRole/"}}],"serviceProvider":{"resourceType":"Procedure",` +
	`"status":"completed","performedDateTime":"20"resourceType":"Immunization",` +
	`"vaccineCode":{"occurrenceDateTime":"20"resourceType":"Device","deviceName":[{"resourceType":"RelatedPerson",` +
	`"relationship":[{"resourceType":"List","mode":"snapshot","resourceType":"CommunicationRequest",` +
	`"payload":[{"contentString":"` +
	// Common words of medicines, doses and diagnoses.
	`Type 2 diabetes mellitus Essential hypertension Asthma Chronic obstructive pulmonary disease Chronic kidney ` +
	`disease stage 3 Ischaemic heart disease Atrial fibrillation Heart failure Hypothyroidism Depressive disorder ` +
	`Anxiety Osteoarthritis of Gastro-oesophageal reflux disease Adverse reaction to blood pressure infection ` +
	`Atorvastatin 20mg tablets Simvastatin Amlodipine 5mg tablets Ramipril 10mg capsules Bisoprolol 2.5mg tablets ` +
	`Losartan Candesartan Furosemide Bendroflumethiazide Aspirin 75mg dispersible tablets Clopidogrel Apixaban ` +
	`Warfarin Metformin 500mg modified-release tablets Gliclazide Levothyroxine sodium 100microgram tablets ` +
	`Omeprazole 20mg gastro-resistant capsules Lansoprazole Sertraline 50mg tablets Citalopram Mirtazapine ` +
	`Amitriptyline Gabapentin Paracetamol Co-codamol Naproxen Prednisolone Amoxicillin Colecalciferol Folic acid ` +
	`Salbutamol 100micrograms/dose inhaler CFC free Beclometasone dry powder inhaler oral solution sugar free ` +
	`solution for injection pre-filled eye drops cream hydrochloride Take one tablet once a day in the morning ` +
	`Take two tablets twice daily at night three times a day four times a day when required for pain with or after ` +
	`food as directed Inhale two puffs every 4 to 6 hours One to be taken each day for 7 days ` +
	// Returns, withdrawals and cancellations of prescriptions.
	`{"resourceType":"Task","id":"","contained":[{"resourceType":"PractitionerRole","id":"requester",` +
	`"status":"rejected","statusReason":{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/EPS-task-dispense-retu` +
	`rn-status-reason","code":"000"https://fhir.nhs.uk/CodeSystem/EPS-task-dispense-withdraw-reason"}]},` +
	`"intent":"order","code":{"coding":[{"system":"http://hl7.org/fhir/CodeSystem/task-code","code":"fulfill"}]},` +
	`"focus":{"type":"Bundle","identifier":{"for":{"identifier":{"requester":{"reference":"#requester"},` +
	`"owner":{"identifier":{"reasonCode":{"coding":[{"system":"http://snomed.info/sct",` +
	`"code":"33633005"}]}}"businessStatus":{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/task-businessStatus` +
	`-nppt","code":"With Pharmacy"}]},"lastModified":"20"code":"prescription-order-update"},"status":"cancelled",` +
	`"statusReason":{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/medicationrequest-status-reason",` +
	`"code":"0001"}]},"statusReasonCodeableConcept":{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/medication` +
	`dispense-status-reason"https://fhir.nhs.uk/StructureDefinition/Extension-replacementOf","valueIdentifier":{` +
	// Repeat prescriptions and structured doses.
	`{"url":"https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-MedicationRepeatInformation",` +
	`"extension":[{"url":"numberOfPrescriptionsIssued","valueUnsignedInt":1},{"url":"authorisationExpiryDate",` +
	`"valueDateTime":"20"}]}],"intent":"original-order","intent":"instance-order",` +
	`"basedOn":[{"extension":[{"url":"https://fhir.nhs.uk/StructureDefinition/Extension-EPS-RepeatInformation",` +
	`"extension":[{"url":"numberOfRepeatsAllowed","valueInteger":},{"url":"numberOfRepeatsIssued",` +
	`"valueInteger":}]}],"courseOfTherapyType":{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/medicationreque` +
	`st-course-of-therapy","code":"continuous-repeat-dispensing","display":"Continuous long term (repeat ` +
	`dispensing)"}]},"numberOfRepeatsAllowed":0,"patientInstruction":"",` +
	`"additionalInstruction":[{"timing":{"repeat":{"boundsDuration":{"frequency":1,"period":1,"periodUnit":"d"}},` +
	`"asNeededBoolean":true,"route":{"coding":[{"system":"http://snomed.info/sct","code":"26643006",` +
	`"display":"Oral"}]},"method":{"doseAndRate":[{"doseQuantity":{"value":1,"unit":"capsule",` +
	`"system":"http://snomed.info/sct","code":"428641000"}}]}],` +
	// Claims.
	`{"resourceType":"Claim","id":"","extension":[{"url":"https://fhir.nhs.uk/StructureDefinition/Extension-Provena` +
	`nce-agent","valueReference":{"contained":[{"resourceType":"PractitionerRole","id":"provider",` +
	`"organization":{"reference":"#organisation"},{"resourceType":"Organization","id":"organisation",` +
	`"created":"20","identifier":[{"system":"https://tools.ietf.org/html/rfc4122","value":""}],"status":"active",` +
	`"type":{"coding":[{"system":"http://terminology.hl7.org/CodeSystem/claim-type","code":"pharmacy",` +
	`"display":"Pharmacy"}]},"use":"claim","patient":{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number",` +
	`"value":""}},"provider":{"reference":"#provider"},"priority":{"coding":[{"system":"http://terminology.hl7.org/` +
	`CodeSystem/processpriority","code":"normal"}]},"insurance":[{"sequence":1,"focal":true,` +
	`"coverage":{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"T1450"},` +
	`"display":"NHS BUSINESS SERVICES AUTHORITY"}}],"payee":{"type":{"coding":[{"system":"http://terminology.hl7.or` +
	`g/CodeSystem/payeetype","code":"provider","display":"Provider"}]},"party":{"reference":"#organisation"}},` +
	`"prescription":{"extension":[{"url":"https://fhir.nhs.uk/StructureDefinition/Extension-DM-GroupIdentifier",` +
	`"extension":[{"url":"shortForm","valueIdentifier":{"system":"https://fhir.nhs.uk/Id/prescription-order-number"` +
	`,"value":""}},{"url":"UUID","valueIdentifier":{"system":"https://fhir.nhs.uk/Id/prescription",` +
	`"value":""}}]}]},"item":[{"extension":[{"url":"https://fhir.nhs.uk/StructureDefinition/Extension-EPS-TaskBusin` +
	`essStatus","valueCoding":{"system":"https://fhir.nhs.uk/CodeSystem/EPS-task-business-status","code":"0006",` +
	`"display":"Dispensed"}}],"sequence":1,"productOrService":{"coding":[{"system":"http://snomed.info/sct",` +
	`"code":"16076005","display":"Prescription"}]},"programCode":[{"coding":[{"system":"https://fhir.nhs.uk/CodeSys` +
	`tem/prescription-charge-exemption","code":"0001","display":"Patient has paid appropriate charges"}]},` +
	`{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/DM-exemption-evidence","code":"no-evidence-seen",` +
	`"display":"No Evidence Seen"}]}],"detail":[{"extension":[{"url":"https://fhir.nhs.uk/StructureDefinition/Exten` +
	`sion-ClaimSequenceIdentifier","valueIdentifier":{"system":"https://fhir.nhs.uk/Id/claim-sequence-identifier",` +
	`"value":""}},{"url":"https://fhir.nhs.uk/StructureDefinition/Extension-ClaimMedicationRequestReference",` +
	`"valueReference":{"identifier":{"system":"https://fhir.nhs.uk/Id/prescription-order-item-number",` +
	`"value":""}}}],"sequence":1,"productOrService":{"coding":[{"system":"http://snomed.info/sct","code":""}]},` +
	`"modifier":[{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/medicationdispense-type","code":"0001"}]}],` +
	`"programCode":[{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/DM-prescription-charge",` +
	`"code":"paid-once","display":"Paid Once"}]},{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/medicationdis` +
	`pense-endorsement","code":"NDEC","display":"No Dispenser Endorsement Code"}]}],"quantity":{"value":"},` +
	`"subDetail":[{"sequence":1,"productOrService":{` +
	// Dispense notifications.
	`"code":"dispense-notification","display":"Dispense Notification"},` +
	`"reason":{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/message-reason-prescription",` +
	`"code":"notification","display":"Notification"}]},"response":{"identifier":"","code":"ok"},` +
	`"focus":[{"reference":"urn:uuid:"}]}},{"fullUrl":"urn:uuid:","resource":{"resourceType":"MedicationDispense",` +
	`"id":"","contained":[{"resourceType":"PractitionerRole","id":"performer",` +
	`"identifier":[{"system":"https://fhir.nhs.uk/Id/sds-role-profile-id","value":""}],` +
	`"code":[{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/NHSDigital-SDS-JobRoleCode",` +
	`"code":"S8000:G8000:R8000","display":"Clinical Practitioner Access Role"}]}],` +
	`"practitioner":{"identifier":{"system":"https://fhir.nhs.uk/Id/sds-user-id","value":""},"display":""},` +
	`"organization":{"reference":"urn:uuid:"},"telecom":[{"system":"phone","use":"work","value":"0"}]},` +
	`{"resourceType":"MedicationRequest","id":"m1","extension":[{"url":"https://fhir.nhs.uk/StructureDefinition/Ext` +
	`ension-EPS-DispensingInformation","extension":[{"url":"dispenseStatus",` +
	`"valueCoding":{"system":"https://fhir.nhs.uk/CodeSystem/medicationdispense-type","code":"0008",` +
	`"display":"Item with dispenser"}}]}],"requester":{"identifier":{"system":"https://fhir.nhs.uk/Id/sds-role-prof` +
	`ile-id","value":""identifier":[{"system":"https://fhir.nhs.uk/Id/prescription-dispense-item-number",` +
	`"value":""}],"status":"completed","medicationCodeableConcept":{"subject":{"type":"Patient",` +
	`"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":""}},` +
	`"performer":[{"actor":{"reference":"#performer"}}],"authorizingPrescription":[{"reference":"#m1"}],` +
	`"type":{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/medicationdispense-type","code":"0001",` +
	`"display":"Item fully dispensed"}]},"quantity":{"value":"},"daysSupply":{"value":28,"unit":"Day",` +
	`"whenPrepared":"20","whenHandedOver":"20","dosageInstruction":[{"text":""medicationReference":{"resourceType":` +
	`"Medication","batch":{"lotNumber":"","expirationDate":"20"}]}},{"fullUrl":"urn:uuid:",` +
	`"resource":{"resourceType":"Organization","extension":[{"url":"https://fhir.nhs.uk/StructureDefinition/Extensi` +
	`on-ODS-OrganisationRelationships","extension":[{"url":"reimbursementAuthority",` +
	`"valueIdentifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"T1450"}}]}],` +
	`{"resourceType":"Organization","id":"organization","identifier":[{"system":"https://fhir.nhs.uk/Id/ods-organiz` +
	`ation-code","value":"F"}],"active":true,"type":[{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/organisat` +
	`ion-role","code":"182","display":"PHARMACY"}]}],"name":" Pharmacy","address":[{"use":"work","line":[" Road"," ` +
	`Street"],"city":"","postalCode":""}],"telecom":[{"system":"phone","value":"0",` +
	`"use":"work"}]}{"resourceType":"PractitionerRole","identifier":[{"system":"https://fhir.nhs.uk/Id/sds-role-pro` +
	`file-id","value":"` +
	// Orders.
	`{"resourceType":"Bundle","id":"","identifier":{"system":"https://tools.ietf.org/html/rfc4122","value":""},` +
	`"type":"message","timestamp":"20","entry":[{"fullUrl":"urn:uuid:","resource":{"resourceType":"MessageHeader",` +
	`"id":"","eventCoding":{"system":"https://fhir.nhs.uk/CodeSystem/message-event","code":"prescription-order",` +
	`"display":"Prescription Order"},"destination":[{"endpoint":"https://",` +
	`"receiver":{"identifier":{"sender":{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code",` +
	`"value":""},"display":""},"source":{"name":"","software":"","version":"",` +
	`"endpoint":"https://directory.spineservices.nhs.uk/STU3/Organization/"},"focus":[{"reference":"urn:uuid:"},` +
	`{"reference":"urn:uuid:"}]}},{"fullUrl":"urn:uuid:","resource":{"resourceType":"MedicationRequest",` +
	`"extension":[{"url":"https://fhir.nhs.uk/StructureDefinition/Extension-DM-PrescriptionType",` +
	`"valueCoding":{"system":"https://fhir.nhs.uk/CodeSystem/prescription-type","code":"0101","display":"Primary ` +
	`Care Prescriber - Medical Prescriber"}}],"identifier":[{"system":"https://fhir.nhs.uk/Id/prescription-order-it` +
	`em-number","value":""}],"status":"active","intent":"order","category":[{"coding":[{"system":"http://terminolog` +
	`y.hl7.org/CodeSystem/medicationrequest-category","code":"community","display":"Community"}]}],` +
	`"medicationCodeableConcept":{"coding":[{"system":"http://snomed.info/sct","code":"","display":"mg tablets"}]},` +
	`"subject":{"reference":"urn:uuid:"},"authoredOn":"20","requester":{"reference":"urn:uuid:"},` +
	`"groupIdentifier":{"system":"https://fhir.nhs.uk/Id/prescription-order-number","value":"",` +
	`"extension":[{"url":"https://fhir.nhs.uk/StructureDefinition/Extension-DM-PrescriptionId",` +
	`"valueIdentifier":{"system":"https://fhir.nhs.uk/Id/prescription","value":""}}]},` +
	`"courseOfTherapyType":{"coding":[{"system":"http://terminology.hl7.org/CodeSystem/medicationrequest-course-of-` +
	`therapy","code":"acute","display":"Short course (acute) therapy"}]},"dosageInstruction":[{"text":""}],` +
	`"dispenseRequest":{"extension":[{"url":"https://fhir.nhs.uk/StructureDefinition/Extension-DM-PerformerSiteType` +
	`","valueCoding":{"system":"https://fhir.nhs.uk/CodeSystem/dispensing-site-preference","code":"P1"}}],` +
	`"validityPeriod":{"start":"20","end":"20"},"quantity":{"value":28,"unit":"tablet",` +
	`"system":"http://snomed.info/sct","code":"428673006"},"expectedSupplyDuration":{"value":28,"unit":"day",` +
	`"system":"http://unitsofmeasure.org","code":"d"},"performer":{"identifier":{"system":"https://fhir.nhs.uk/Id/o` +
	`ds-organization-code","value":"F"}}},"substitution":{"allowedBoolean":false}}},{"fullUrl":"urn:uuid:",` +
	`"resource":{"resourceType":"Patient","identifier":[{"system":"https://fhir.nhs.uk/Id/nhs-number","value":""}],` +
	`"name":[{"use":"usual","family":"","given":[""],"prefix":["Mrs"]}],"gender":"female","birthDate":"19",` +
	`"address":[{"use":"home","line":[""],"postalCode":""}],"generalPractitioner":[{"identifier":{"system":"https:/` +
	`/fhir.nhs.uk/Id/ods-organization-code","value":""}}]}},{"fullUrl":"urn:uuid:",` +
	`"resource":{"resourceType":"PractitionerRole","identifier":[{"system":"https://fhir.nhs.uk/Id/sds-role-profile` +
	`-id","value":""}],"practitioner":{"reference":"urn:uuid:"},"organization":{"reference":"urn:uuid:"},` +
	`"code":[{"coding":[{"system":"https://fhir.hl7.org.uk/CodeSystem/UKCore-SDSJobRoleName","code":"R0260",` +
	`"display":"General Medical Practitioner"}]}],"telecom":[{"system":"phone","use":"work","value":"01"}]}},` +
	`{"fullUrl":"urn:uuid:","resource":{"resourceType":"Practitioner",` +
	`"identifier":[{"system":"https://fhir.nhs.uk/Id/sds-user-id","value":""},` +
	`{"system":"https://fhir.hl7.org.uk/Id/gmc-number","value":""},` +
	`{"system":"https://fhir.hl7.org.uk/Id/din-number","value":""}],"name":[{"family":"","given":[""],` +
	`"prefix":["DR"]}]}},{"fullUrl":"urn:uuid:","resource":{"resourceType":"Organization",` +
	`"identifier":[{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":""}],` +
	`"type":[{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/organisation-role","code":"76","display":"GP ` +
	`PRACTICE"}]}],"name":" MEDICAL CENTRE SURGERY","telecom":[{"system":"phone","use":"work","value":"01"}],` +
	`"address":[{"use":"work","type":"both","line":[""],"city":"","district":"","postalCode":""}],` +
	`"partOf":{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":""}}}},` +
	`{"fullUrl":"urn:uuid:","resource":{"resourceType":"Provenance","target":[{"reference":"urn:uuid:"}],` +
	`"recorded":"20","agent":[{"who":{"reference":"urn:uuid:"}}],"signature":[{"type":[{"system":"urn:iso-astm:E176` +
	`2-95:2013","code":"1.2.840.10065.1.12.1.1"}],"when":"20","who":{"reference":"urn:uuid:"},"data":"`
