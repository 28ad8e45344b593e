// Package release tests the commands in .ci, the list of releases, and that the released Go API still exists.
// Its [Announcements] tell such checks which removals the changelog names.
//
// It compiles none of the program; package system checks the released commands, routes and data.
package release
