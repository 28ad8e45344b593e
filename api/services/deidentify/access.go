package deidentify

import "vertebra/api/framework/access"

// table is who may do what: whoever has the permission for the operation in the domain
// (Allow), but a patient.
var table = access.Table{
	{Operation: "Pseudonymise", Worker: access.Asked, Application: access.Asked, Privileged: access.Asked, Late: true},
	{Operation: "Reidentify", Worker: access.Asked, Application: access.Asked, Privileged: access.Asked, Late: true},
}
