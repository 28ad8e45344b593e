// Package docs embeds the manual, so that a node can serve it.
package docs

import "embed"

// Manual holds the pages and their images. The other files are listed by name: the manual is served without
// authentication, and a working copy may have an operator's own settings or keys beside them.
//
//go:embed *.md */*.md images deploy/alerts.yaml deploy/dashboard.json
//go:embed examples/supplier.py examples/requirements.txt examples/patient.ndjson
//go:embed examples/order.json examples/release.json examples/notification.json
//go:embed examples/haproxy.cfg examples/nginx.conf
var Manual embed.FS
