// Package notices finds the licences of the modules that a build uses, checks them against a list of allowed licences,
// and formats the notices that must accompany the program. Only tests import it.
package notices
