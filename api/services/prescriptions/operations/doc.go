// Package operations is the prescription service's operations. Each reads a message (package message), has the rules run (package
// prescriptions), and answers with what they decided, without what the patient's own record hides from the caller.
package operations
