// Package cmdtest holds helpers that the tests of several command packages share.
package cmdtest
