package deidentify

import "vertebra/api/framework/access"

// policy is the access policy. It is enforced late, because the required scope depends on the domain in the body.
var policy = access.Policy{
	{Operation: "Pseudonymise", Worker: access.Conditional, Application: access.Conditional, Privileged: access.Conditional, CheckedByService: true},
	{Operation: "Reidentify", Worker: access.Conditional, Application: access.Conditional, Privileged: access.Conditional, CheckedByService: true},
}
