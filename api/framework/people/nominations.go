package people

import (
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
)

// Nominations holds the ODS codes of the dispensers that a patient has chosen. Any of them may be empty.
type Nominations struct {
	Pharmacy            string `json:"pharmacy,omitempty"`
	ApplianceContractor string `json:"applianceContractor,omitempty"`
	DispensingDoctor    string `json:"dispensingDoctor,omitempty"`
}

// NominationChange describes a new version of a Patient that has other nominations.
type NominationChange struct {
	From Nominations `json:"from"`
	To   Nominations `json:"to"`
	// At is the first microsecond after the change. It is zero within the transaction that makes the change.
	At time.Time `json:"at"`
	// Merged holds the choices of a merged record, for the records under its number. They count as former choices too.
	Merged Nominations `json:"-"`
}

// Nominations returns the patient's nominations, in upper case.
func (f Fields) Nominations() (n Nominations) {
	for extension := range fhir.RawItems(f.extensions) {
		if code := n.field(fhir.StringField(extension, "url")); code != nil {
			sent := gjson.GetBytes(extension, "valueReference.identifier.value").Str
			*code = strings.ToUpper(strings.TrimSpace(sent))
		}
	}
	return n
}

// field returns the field for an extension's current or legacy URL, or nil.
func (n *Nominations) field(url string) *string {
	switch url[strings.LastIndexByte(url, '/')+1:] {
	case "Extension-UKCore-NominatedPharmacy":
		return &n.Pharmacy
	case "Extension-UKCore-MedicalApplianceSupplier":
		return &n.ApplianceContractor
	case "Extension-UKCore-PreferredDispenserOrganization":
		return &n.DispensingDoctor
	}
	return nil
}
