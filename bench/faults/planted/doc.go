// Package planted checks that the project's tests detect injected bugs. Each bug is applied to a copy of the source and
// built with go build -overlay, so the product needs no switches for it.
//
// The package contains only tests. By default they check that the edits still apply. With -planted they run the tests
// and fault runs that should detect each bug, and with -simulated they run lab/simulation.
package planted
