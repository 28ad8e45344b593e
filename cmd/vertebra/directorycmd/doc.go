// Package directorycmd implements "vertebra directory", which loads the public ODS files and registers systems.
package directorycmd
