package events

import "vertebra/api/framework/access"

// table is who may do what: whoever has the permission, but a patient (contract 3.1 and 3.2). Which
// scope messages need their interaction says, which event types may be published the
// permission.
var table = access.Table{
	asked("CreateSubscription"), asked("ReadSubscription"), asked("DeleteSubscription"), asked("PublishMessage"), asked("PublishSignal"),
	{Operation: "ListEventTypes", Worker: access.Open, Application: access.Open, Privileged: access.Open},
	subscriber("SubscribeSignals"), subscriber("ListSignals"), subscriber("ReadSignals"), subscriber("ReplaceSignals"), subscriber("UnsubscribeSignals"),
}

func asked(operation string) access.Line {
	return access.Line{Operation: operation, Worker: access.Asked, Application: access.Asked, Privileged: access.Asked, Late: true}
}

func subscriber(operation string) access.Line {
	return access.Line{Operation: operation, Worker: access.Open, Application: access.Open, Privileged: access.Open, Needs: []string{SubscribeScope}}
}

// Rules is the table of who may do what.
func Rules() access.Table { return table }
