package apitypes

// AutoFailover says whether the master fails an office over by itself, and whether that is advisable.
type AutoFailover struct {
	// Office is the name of the office.
	Office string `json:"office"`
	// DelaySeconds is how long the office must be unreachable first. It is 0 if automatic failover is off.
	DelaySeconds int64 `json:"delay_s"`
	// IsRecommended is true if a cut line cannot be taken for a dead machine, or leaves no user working at the office.
	IsRecommended bool `json:"recommended"`
	// Advice says in English why automatic failover is recommended, what a mistaken one costs, or why it cannot work.
	Advice string `json:"advice"`
}

// AutoFailoverChange turns the automatic failover of an office on or off.
type AutoFailoverChange struct {
	// Office is the name of the office.
	Office string `json:"office"`
	// Delay is how long the office must be unreachable, from "1m" to "24h", or "off".
	Delay string `json:"delay"`
}
