// Package app lists the commands of the vertebra program. The program runs them with the streams of its process and a
// real node, and tests can substitute their own.
package app
