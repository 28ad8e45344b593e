package identity

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// Config configures the coordinator and the back office's API.
type Config struct {
	// Since is the cluster version that introduced the service's tables. Enabled reports whether every node supports it.
	Since   int
	Enabled func() bool
	// Records lists the record types of all other services.
	Records service.Catalogue
}

type server struct {
	Config
	env *service.Env
}

func newServer(c Config, env *service.Env) *server {
	c.Records = c.Records.Personal()
	return &server{Config: c, env: env}
}

// recordTypes declares the service's tables.
func recordTypes() []service.RecordType {
	return []service.RecordType{service.InternalTables(
		"the back office's procedures and notes, which stay with their NHS number; a restore reports their effects",
		record.IdentityOperations, record.IdentityNotes)}
}
