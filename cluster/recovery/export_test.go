package recovery

// Tests that start nodes use these steps to leave a recovery unfinished.
var (
	ForceNewGroup = forceNewGroup
	InspectStore  = inspectStore
	NextEra       = SurvivingState.nextEra
)
