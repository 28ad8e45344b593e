// Package registry keeps in the control group what operators say of callers: the applications with their keys, the
// identity providers that vouch for users, and the organisations with their systems.
package registry
