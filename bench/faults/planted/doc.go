// Package planted shows that the project's tests find bugs: each of a table of bugs is
// put into a copy of one source file, the program or a test is built with that copy in
// place of the file (go build -overlay), and what is expected to find the bug has to
// find it. The product has no switches for this.
//
// The package holds tests only. That the table still fits the sources is tested always;
// the bugs are looked for when the tests are run with -planted, and by the simulator of
// lab/simulation when they are run with -simulated.
package planted
