// Package published keeps the keys that applications and identity providers publish at URLs of theirs, which an operator has
// registered.
package published
