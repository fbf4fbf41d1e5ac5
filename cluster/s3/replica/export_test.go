package replica

// SendChange sends any change, as one who has the source's key could.
var SendChange = (*Sender).change
