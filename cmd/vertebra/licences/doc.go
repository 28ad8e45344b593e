// Package licences has the command that prints the notices which must accompany a copy of the program.
//
// The tests of lab/notices generate modules.txt. runtime.txt has the terms of the code that the toolchains link in.
package licences
