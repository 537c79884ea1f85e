package apitypes

// TwinChoice selects one of two machines that run as the same office.
type TwinChoice struct {
	// Office is the name of the office.
	Office string `json:"office"`
	// Address is the address of the machine that continues, as the office's "twins" lists it. The port may be omitted
	// if the IP addresses differ.
	Address string `json:"address"`
}

// ChosenTwin is the result of choosing one of two machines.
type ChosenTwin struct {
	// Office is the name of the office.
	Office string `json:"office"`
	// Address is the address of the machine that continues.
	Address string `json:"address"`
	// Others lists the addresses of the machines that were not chosen. They keep their mail.
	Others []string `json:"others"`
}
