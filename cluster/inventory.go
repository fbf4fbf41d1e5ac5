package cluster

import (
	"time"

	"weedd/volume"
)

// InventoryPage is the most volumes in one Inventory.
const InventoryPage = 1000

// InventoryQuery asks which volumes exist, and where they can be read. The response has every
// decision that was made before the request.
type InventoryQuery struct {
	Volumes []volume.ID `json:"volumes,omitempty"` // only these, at most InventoryPage. One that does not exist is left out
	After   volume.ID   `json:"after,omitempty"`   // only those with higher ids
}

// Inventory is what a backup must know of the catalog.
type Inventory struct {
	Cluster string `json:"cluster"`
	// Ancestors are the clusters that this one has taken over, or from whose backups it was restored.
	Ancestors    []string                `json:"ancestors,omitempty"`
	Now          time.Time               `json:"now"`                    // the masters' time
	Ceiling      volume.Key              `json:"ceiling"`                // keys below it may have been given out
	MaxVolume    volume.ID               `json:"max_volume"`             // foreign volumes included
	Replications []CollectionReplication `json:"replications,omitempty"` // only on the first page of all volumes
	Masters      []string                `json:"masters"`                // host:port of their public HTTP ports
	Names        Names                   `json:"names,omitempty"`
	// Store is the id of S3's store; "" unless one has been opened.
	Store string `json:"store,omitempty"`

	Volumes []InventoryVolume `json:"volumes"`        // by id, foreign ones too
	More    bool              `json:"more,omitempty"` // ask again with After
	// Unheard has a clause, such as "10.0.0.2:8080 is down", for each volume server that may have foreign
	// volumes which Volumes lacks.
	Unheard []string `json:"unheard,omitempty"`
}

// CollectionReplication is the placement that new volumes of a collection get.
type CollectionReplication struct {
	Collection string           `json:"collection"`
	Placement  volume.Placement `json:"placement"`
}

// InventoryVolume is one volume of an Inventory.
type InventoryVolume struct {
	// Entry is not a decision if the volume is foreign, see volume.Entry.Foreign. Its Origin is always set.
	Entry volume.Entry `json:"entry"`
	// Readers are the nodes that are up and can supply all its files, the primary first.
	Readers []NodeID `json:"readers"`
	// Marked says that an operator, or SeaweedFS, has marked it read-only.
	Marked bool `json:"marked,omitempty"`
	// Size and Files are of one copy as last reported, without the deleted files; 0 if unknown.
	Size  int64  `json:"size"`
	Files uint64 `json:"files"`
}

// BackedUp tells the masters of a backup that has all files.
type BackedUp struct {
	Began time.Time `json:"began"` // Inventory.Now of that backup
}
