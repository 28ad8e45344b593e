// Package prescribing generates prescriptions and their messages: orders, releases, dispense notifications and returns.
//
// It is safe for concurrent use. The messages follow the public API, with two items each and unissued NHS numbers. A
// prescription's ids derive from its index in a series, so they need not be stored.
package prescribing
