// Package issues is the error catalogue of the demographics service. The edge also uses it for errors that occur before
// a request reaches a service.
package issues
