package deidentify

import "vertebra/api/framework/access"

// table is the access policy. It is enforced late, because the required scope depends on the domain in the body.
var table = access.Table{
	{Operation: "Pseudonymise", Worker: access.Asked, Application: access.Asked, Privileged: access.Asked, Late: true},
	{Operation: "Reidentify", Worker: access.Asked, Application: access.Asked, Privileged: access.Asked, Late: true},
}
