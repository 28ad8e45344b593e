// Package system tests the whole program. It has only tests, of three kinds:
//
//   - Real processes: the transcripts in testdata/cases, kills, restarts, upgrades, backups and TLS. These tests build
//     the program once, and skip under go test -short.
//   - The command tree in the test's own process, against a fake node or a real one.
//   - The manual: its Go programs run, and the commands, flags and metrics that it names exist. Package doctest runs
//     its shell examples.
package system
