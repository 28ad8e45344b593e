package summaries

import "vertebra/api/framework/visibility"

// summaryRule is the visibility rule of summaries, which are the only documents that are stored as a Bundle. The
// patient's consent is checked when a summary is looked up.
var summaryRule = visibility.Rule{
	Type:           "Bundle",
	PracticeRecord: true,
	Unrestricted:   visibility.Read | visibility.RecordSearch | visibility.WholeRecord,
	Restricted:     visibility.Read | visibility.RecordSearch | visibility.WholeRecord,
	VeryRestricted: visibility.Read | visibility.RecordSearch | visibility.WholeRecord,
}

// Visibility returns the visibility rules of summaries.
func Visibility() []visibility.Rule { return []visibility.Rule{summaryRule} }
