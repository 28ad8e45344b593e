// Package release identifies this build, for the command line, the cluster status and the services.
package release
