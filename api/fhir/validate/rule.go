package validate

import (
	"encoding/json"
	"iter"
	"slices"
)

// Rule identifies the rule that a fault breaks. Its name appears in metrics and stored overrides, and never changes.
type Rule uint8

// The rules, in three groups. The first protects the patient, and always rejects. The second holds the rules of form,
// whose faults [Faults.Repair] can correct without guessing what the sender meant. The third holds the national rules,
// which the services evaluate themselves, and which warn unless an operator enforces them.
const (
	// ServiceCheck stands for every check that a service makes itself.
	ServiceCheck Rule = iota
	WrongType
	UnknownField
	EmptyValue
	MissingField
	UnknownCode
	BadDate
	BadFormat
	DanglingReference
	OnePatient
	NegativeAmount
	ActiveContent

	EmptyDescription
	CodeCase
	WhiteSpace
	MissingTitle

	PointerStability
	PointerContentType
	PointerFormat
	PointerSetting
	PointerAuthor
	PointerTypeDisplay
	OrderMedicineCode
	OrderRepeatIntent
	OrderRepeatCount
	OrderAcuteRepeat
	OrderLongID
	OrderCategory
	OrderRoleID
	OrderUserID
	OrderGMPNumber
	OrderTelecom

	ruleCount
)

// String returns the name of the rule.
func (r Rule) String() string {
	return [ruleCount]string{
		ServiceCheck: "service", WrongType: "type", UnknownField: "unknown-field", EmptyValue: "empty-value",
		MissingField: "missing-field", UnknownCode: "code", BadDate: "date", BadFormat: "format",
		DanglingReference: "reference", OnePatient: "one-patient", NegativeAmount: "amount", ActiveContent: "narrative",
		EmptyDescription: "empty-description", CodeCase: "code-case", WhiteSpace: "white-space",
		MissingTitle: "missing-title",

		PointerStability: "pointer-stability", PointerContentType: "pointer-content-type",
		PointerFormat: "pointer-format", PointerSetting: "pointer-setting", PointerAuthor: "pointer-author",
		PointerTypeDisplay: "pointer-type-display",

		OrderMedicineCode: "order-medicine-code", OrderRepeatIntent: "order-repeat-intent",
		OrderRepeatCount: "order-repeat-count", OrderAcuteRepeat: "order-acute-repeat", OrderLongID: "order-long-id",
		OrderCategory: "order-category", OrderRoleID: "order-role-id", OrderUserID: "order-user-id",
		OrderGMPNumber: "order-gmp-number", OrderTelecom: "order-telecom",
	}[r]
}

// IsForm reports whether the rule only enforces form.
func (r Rule) IsForm() bool { return FormRules.Has(r) }

// IsNational reports whether the rule is a national rule.
func (r Rule) IsNational() bool { return NationalRules.Has(r) }

// ParseRule returns the rule with the given name, and reports whether there is one.
func ParseRule(name string) (Rule, bool) {
	for r := range ruleCount {
		if r.String() == name {
			return r, true
		}
	}
	return 0, false
}

// RuleSet is a set of rules. In JSON it is a list of names.
type RuleSet uint64

// FormRules is the set of all rules of form.
const FormRules RuleSet = 1<<PointerStability - 1<<EmptyDescription

// NationalRules is the set of all national rules.
const NationalRules RuleSet = 1<<ruleCount - 1<<PointerStability

// Has reports whether the rule is in the set.
func (s RuleSet) Has(r Rule) bool { return s&(1<<r) != 0 }

// With returns the set with the rule added.
func (s RuleSet) With(r Rule) RuleSet { return s | 1<<r }

// All returns the rules of the set, in the order of their declaration.
func (s RuleSet) All() iter.Seq[Rule] {
	return func(yield func(Rule) bool) {
		for r := range ruleCount {
			if s.Has(r) && !yield(r) {
				return
			}
		}
	}
}

// Names returns the names of the rules. The result is never nil.
func (s RuleSet) Names() []string {
	names := []string{}
	for r := range s.All() {
		names = append(names, r.String())
	}
	return names
}

// MarshalJSON implements json.Marshaler.
func (s RuleSet) MarshalJSON() ([]byte, error) { return json.Marshal(s.Names()) }

// UnmarshalJSON implements json.Unmarshaler. It ignores unknown names, which a later release may have stored.
func (s *RuleSet) UnmarshalJSON(text []byte) error {
	var names []string
	err := json.Unmarshal(text, &names)
	*s = 0
	for r := range ruleCount {
		if slices.Contains(names, r.String()) {
			*s = s.With(r)
		}
	}
	return err
}
