package prescribing

import _ "embed"

// Message templates.
var (
	//go:embed templates/order.json
	orderTemplate string
	//go:embed templates/release.json
	releaseTemplate string
	//go:embed templates/collect.json
	collectTemplate string
	//go:embed templates/notification.json
	notificationTemplate string
	//go:embed templates/return.json
	returnTemplate string
)
