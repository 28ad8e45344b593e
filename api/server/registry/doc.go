// Package registry stores operators' registrations in the control group: applications and their keys, identity
// providers, and organisations and their systems.
package registry
