package history

import (
	"math/rand/v2"
	"strconv"

	"github.com/cespare/xxhash/v2"
)

// medicine is a product with its usual unit, quantity and dosage.
type medicine struct {
	name     string
	unit     term
	quantity int
	dosage   string
}

var (
	tablet  = term{"428673006", "tablet"}
	capsule = term{"428641000", "capsule"}
	ml      = term{"258773002", "ml"}
	dose    = term{"3317411000001100", "dose"}
	gram    = term{"258682000", "gram"}
)

// regularMedicines are taken for years, and acuteMedicines for days.
var regularMedicines = [...]medicine{
	{"Atorvastatin 20mg tablets", tablet, 28, "One to be taken at night"},
	{"Omeprazole 20mg gastro-resistant capsules", capsule, 28, "Take one capsule once daily before food"},
	{"Amlodipine 5mg tablets", tablet, 28, "One To Be Taken Each Day"},
	{"Levothyroxine sodium 50microgram tablets", tablet, 28, "Take ONE in the morning 30 minutes before breakfast"},
	{"Ramipril 2.5mg capsules", capsule, 28, "take one daily"},
	{"Lansoprazole 30mg gastro-resistant capsules", capsule, 28, "One To Be Taken Each Morning"},
	{"Bisoprolol 2.5mg tablets", tablet, 28, "1 tablet every morning"},
	{"Colecalciferol 800unit capsules", capsule, 30, "One daily"},
	{"Metformin 500mg tablets", tablet, 112, "Two to be taken twice a day with meals"},
	{"Sertraline 50mg tablets", tablet, 28, "Take one tablet once a day"},
	{"Salbutamol 100micrograms/dose inhaler CFC free", dose, 200, "Inhale two puffs when required for wheeze"},
	{"Aspirin 75mg dispersible tablets", tablet, 28, "Dissolve ONE in water each morning after food"},
	{"Simvastatin 40mg tablets", tablet, 28, "One at night. Avoid grapefruit juice"},
	{"Amitriptyline 10mg tablets", tablet, 56, "One or two to be taken in the evening"},
	{"Apixaban 5mg tablets", tablet, 56, "Take one twice daily"},
	{"Furosemide 40mg tablets", tablet, 28, "One in the morning"},
	{"Citalopram 20mg tablets", tablet, 28, "1 od"},
	{"Losartan 50mg tablets", tablet, 28, "Take ONE tablet daily for blood pressure"},
	{"Clopidogrel 75mg tablets", tablet, 28, "One To Be Taken Daily"},
	{"Tamsulosin 400microgram modified-release capsules", capsule, 30, "One each morning, swallowed whole"},
	{"Beclometasone 100micrograms/dose inhaler CFC free", dose, 200, "Two puffs twice a day. Rinse mouth after use"},
	{"Gabapentin 300mg capsules", capsule, 84, "One capsule three times a day"},
	{"Folic acid 5mg tablets", tablet, 28, "take one each day"},
	{"Mirtazapine 15mg tablets", tablet, 28, "One to be taken at bedtime"},
	{"Alendronic acid 70mg tablets", tablet, 4,
		"One weekly on the same day, sitting upright, with a full glass of water"},
	{"Gliclazide 80mg tablets", tablet, 56, "One with breakfast and one with the evening meal"},
	{"Allopurinol 100mg tablets", tablet, 28, "One daily after food to prevent gout"},
	{"Indapamide 2.5mg tablets", tablet, 28, "1 mane"},
	{"Candesartan 8mg tablets", tablet, 28, "Take one once daily"},
	{"Dapagliflozin 10mg tablets", tablet, 28, "One a day. Stop if you have vomiting or diarrhoea"},
}

var acuteMedicines = [...]medicine{
	{"Amoxicillin 500mg capsules", capsule, 15, "One three times a day for 5 days"},
	{"Paracetamol 500mg tablets", tablet, 100, "One or two every 4 to 6 hours when required. No more than 8 a day"},
	{"Naproxen 250mg tablets", tablet, 56, "Take 1 or 2 twice daily with food"},
	{"Co-codamol 30mg/500mg tablets", tablet, 30, "Two to be taken up to four times a day for pain"},
	{"Doxycycline 100mg capsules", capsule, 6, "Two on the first day then one daily"},
	{"Nitrofurantoin 100mg modified-release capsules", capsule, 6, "One twice a day for three days"},
	{"Prednisolone 5mg tablets", tablet, 40, "Take EIGHT each morning for 5 days"},
	{"Flucloxacillin 500mg capsules", capsule, 28, "1 qds on an empty stomach"},
	{"Hydrocortisone 1% cream", gram, 30, "Apply thinly to the affected area twice daily"},
	{"Cetirizine 10mg tablets", tablet, 30, "One daily as needed"},
	{"Lactulose 3.1-3.7g/5ml oral solution", ml, 500, "15ml twice a day, adjusted to response"},
	{"Phenoxymethylpenicillin 250mg/5ml oral solution", ml, 200, "One 5ml spoonful four times a day for 10 days"},
	{"Ferrous fumarate 210mg tablets", tablet, 84, "Take one daily"},
	{"Ibuprofen 5% gel", gram, 100, "Rub in up to three times a day"},
	{"Clarithromycin 500mg tablets", tablet, 10, "ONE every 12 hours. Complete the course"},
	{"Chloramphenicol 0.5% eye drops", ml, 10, "One drop in the affected eye every two hours"},
	{"Fluticasone 50micrograms/dose nasal spray", dose, 150, "Two sprays into each nostril every morning"},
	{"Prochlorperazine 5mg tablets", tablet, 28, "One up to three times daily for dizziness"},
}

var (
	diagnoses = [...]string{
		"Essential hypertension", "Type 2 diabetes mellitus", "Asthma", "Hypothyroidism", "Atrial fibrillation",
		"Chronic kidney disease stage 3", "Depressive disorder", "Osteoarthritis of knee", "Migraine", "Gout",
		"Gastro-oesophageal reflux disease", "Iron deficiency anaemia", "Low back pain", "Atopic eczema", "Sciatica",
		"Chronic obstructive lung disease", "Ischaemic heart disease", "Generalised anxiety disorder", "Cataract",
		"Urinary tract infection", "Cellulitis of lower limb", "Acute tonsillitis", "Osteoporosis", "Hearing loss",
	}
	findings = [...]string{
		"Body mass index", "Serum cholesterol level", "Haemoglobin A1c level", "Systolic arterial pressure", "Pulse rate",
		"Peak expiratory flow rate", "Serum creatinine level", "Alcohol units consumed per week", "Body weight",
	}
	allergies = [...]string{
		"Allergy to penicillin", "Adverse reaction to ibuprofen", "Peanut allergy", "Cough due to ACE inhibitor",
		"Allergy to latex", "Adverse reaction to trimethoprim", "Muscle pain due to statin", "Allergy to bee venom",
	}
	remarks = [...]string{
		"reviewed at the annual check", "stable", "side effects discussed", "dose changed after blood test",
		"seen by the practice nurse", "carer informed", "repeat in three months", "referred to the community team",
		"advised to return if it gets worse", "letter from outpatients", "telephone consultation", "leaflet given",
		"no red flags", "declines further tests for now", "home visit", "improving", "first episode", "family history",
	}
	patientNotes = [...]string{
		"Please book a blood test before your next request", "Your medication review is due",
		"The surgery is closed for training on the first Wednesday afternoon of the month",
		"Flu clinics are open for booking",
	}
)

// synthetic returns a term with a synthetic code that has the form of a SNOMED CT identifier.
func synthetic(display string) term {
	hash := xxhash.Sum64String(display)
	suffix := [...]string{"00", "1100000110", "100000010"}[hash>>32%3]
	return term{strconv.FormatUint(10_000+hash%390_000, 10) + suffix + strconv.FormatUint(hash>>40%10, 10), display}
}

// common picks from a table whose earlier rows are more frequent.
func common[T any](rng *rand.Rand, table []T) T {
	return table[rng.IntN(1+rng.IntN(len(table)))]
}

func (m medicine) amount(value int) object {
	return object{"value", value, "unit", m.unit.display, "system", snomed, "code", m.unit.code}
}
