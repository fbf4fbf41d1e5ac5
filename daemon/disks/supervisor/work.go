package supervisor

import (
	"cmp"
	"encoding/gob"
	"errors"
	"net"
	"reflect"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/daemon"
	"weedd/daemon/config"
	"weedd/daemon/disks/diskset"
	"weedd/volume/base/pace"
	"weedd/volume/base/progress"
	"weedd/volume/base/vfs"
)

// WorkCommand is the command of weedd that calls Work. Its argument is the path.
const WorkCommand = "work-on-disk"

// WorkOptions are what the surrounding program passes to Work.
type WorkOptions struct {
	// Prepare is called once, before the node is opened. It completes the options. Reports go on meanwhile.
	Prepare func(config.Config, *daemon.Options)
	// Reloaded is called with each later configuration that the node takes.
	Reloaded func(config.Config)
}

// hangsAfter is how long a look at a disk may take, unless the disk completes other requests meanwhile.
const hangsAfter = 2 * time.Second

// work is the state of a worker, in its own process. Its goroutines may hang on the disk, except the one that runs Work.
type work struct {
	WorkOptions
	path        string
	connections *net.UnixConn
	reload      latest[func() config.Config]
	news        latest[struct{}] // there is something to report; put only under mu
	toWrite     latest[order]
	ended       chan error // of the node
	pulse       vfs.Pulse

	mu        sync.Mutex
	order     order
	report    report
	lookingAt time.Time      // when the look in progress began; zero for none
	node      *daemon.Daemon // nil until it is open
}

// Work is the worker of the disk at path. It returns when its node has ended, if it has had one, or when the supervisor
// is gone. The process must then exit, since goroutines may be left.
func Work(path string, o WorkOptions) error {
	link, err := connOf(ordersDescriptor)
	connections, err2 := connOf(connectionsDescriptor)
	if err != nil || err2 != nil {
		return errors.New("only weedd itself runs this command, for each of the key disks")
	}
	w := &work{WorkOptions: o, path: path, connections: connections.(*net.UnixConn), ended: make(chan error, 2),
		reload: newLatest[func() config.Config](), news: newLatest[struct{}](), toWrite: newLatest[order]()}
	orders := make(chan order)
	go func() {
		defer close(orders)
		receive(link, func(o order) { orders <- o })
	}()
	go w.watchDisk()
	go w.watchNode()
	return w.obey(orders, gob.NewEncoder(link))
}

// obey carries out orders and sends reports, until the worker is to end.
func (w *work) obey(orders <-chan order, reports *gob.Encoder) error {
	var running *run
	for {
		var failure error
		select {
		case o, ok := <-orders:
			if !ok || o.Stage == ending && running == nil {
				return nil
			}
			w.change(func() { w.order = o })
			w.toWrite.put(o)
			if running == nil && o.Config != nil && o.Stage == serving {
				running = w.start(o)
			}
			running.follow(o)
			continue
		case failure = <-w.ended:
			if failure == nil {
				return nil
			}
		case <-w.news:
		case <-pace.AfterTick(reportInterval):
		}
		r, mustSend := w.newReport()
		failure = cmp.Or(failure, running.checkDisk(r.Sight))
		if failure != nil {
			r.Failure, mustSend = failure.Error(), true
		}
		if mustSend {
			_ = reports.Encode(r) // if the supervisor is gone, orders is closed
		}
		if failure != nil {
			return nil // the supervisor logs it
		}
	}
}

// change changes the worker's state, and has it reported.
func (w *work) change(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	before := w.report
	do()
	if !reflect.DeepEqual(before, w.report) {
		w.news.put(struct{}{})
	}
}

// newReport returns the state, and whether anything is known of the disk yet.
func (w *work) newReport() (r report, isKnown bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	r = w.report
	r.MaySleep = w.pulse.MaySleep()
	if w.lookHangsLocked() {
		r.Sight.Path, r.Sight.Trouble, r.Sight.Why = w.path, cluster.DiskHanging, "it does not respond"
		return r, true
	}
	return r, r.Sight.Path != ""
}

func (w *work) lookHangsLocked() bool {
	if w.lookingAt.IsZero() {
		return false
	}
	silentFor := time.Since(progress.Latest(w.lookingAt, w.pulse.LastBeat()))
	return silentFor > hangsAfter || time.Since(w.lookingAt) > progress.MaxPatience
}

// watchDisk looks at the disk again and again, and writes to it what is ordered.
func (w *work) watchDisk() {
	var o order
	var last diskset.Sight
	var surveyed cluster.NodeID
	devices := newStallWatch()
	for {
		w.change(func() { w.lookingAt = time.Now() })
		s, err := diskset.Look(vfs.OS{}, w.path)
		s.Place = last.Place
		if s.Roster == nil || s.Node != last.Node { // the place of a disk in use does not change
			s.Place = diskset.PlaceOf(w.path)
			w.pulse.Feel(vfs.OS{}, w.path)
		}
		maySleep, isStalled := w.pulse.MaySleep(), devices.isStalled(s.Place.Devices)
		if s.Trouble == "" && isStalled && !maySleep {
			s.Trouble, s.Why = cluster.DiskHanging, "its device completes no requests"
		}
		if err == nil {
			last = s
			w.change(func() { w.report.Sight = s })
		}
		hasWritten := err == nil && w.write(o, s)
		w.change(func() { w.lookingAt = time.Time{} })
		if hasWritten {
			continue
		}
		surveyed = w.survey(o, last, surveyed)
		select {
		case o = <-w.toWrite:
		case <-pace.AfterTick(reportInterval):
		}
	}
}

// survey puts the copies on a disk into the report, if the order asks for them. To read each disk only once, it returns the
// id of the disk whose copies are in the report, and the caller passes that as done the next time.
func (w *work) survey(o order, s diskset.Sight, done cluster.NodeID) cluster.NodeID {
	switch {
	case !o.Survey:
		w.change(func() { w.report.Former = nil })
		return ""
	case s.Node != done:
		copies := diskset.FormerCopies(vfs.OS{}, w.path)
		w.change(func() { w.report.Former = copies })
	}
	return s.Node
}

// write makes a disk that was just seen as an order wants it, and reports whether it has changed the disk.
func (w *work) write(o order, s diskset.Sight) bool {
	var err error
	switch {
	case s.Trouble != "":
		return false
	case o.Claim && s.Node == "" && !s.IsUsed:
		err = diskset.Claim(vfs.OS{}, w.path)
	case o.SetAside != 0 && s.Node == o.Node && s.SetAside != o.SetAside:
		err = diskset.SetMasterAside(vfs.OS{}, w.path, o.SetAside)
	case o.Label != nil && s.Node == o.Node && w.mustRelabel(s.Roster, o.Label):
		err = diskset.WriteLabel(vfs.OS{}, w.path, o.Label)
	default:
		w.change(func() { w.report.WriteError = "" })
		return false
	}
	if err != nil {
		w.change(func() { w.report.WriteError = err.Error() })
	}
	return err == nil
}

// mustRelabel reports whether a label is to be replaced. If only paths or stamps differ, that waits until the node has
// locked the disk: a second weedd may see the same disks at other paths, and must not write those into the labels.
func (w *work) mustRelabel(has, wanted *diskset.Roster) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return has == nil || !has.HasMembersOf(wanted) || w.node != nil && !has.Equal(wanted)
}

// watchNode notes how the node is, once it is open.
func (w *work) watchNode() {
	for ; ; <-pace.AfterTick(reportInterval) {
		w.noteNode()
	}
}

func (w *work) noteNode() {
	w.mu.Lock()
	node := w.node
	w.mu.Unlock()
	if node != nil {
		ready, trouble := len(node.Reasons()) == 0, node.DiskTrouble()
		leads, masters := node.LeadsMetadata(), node.MastersElsewhere()
		isBlank, reasons := node.IsBlankMaster(), node.DoctorReasons()
		w.change(func() {
			w.report.IsBlankMaster, w.report.Reasons = isBlank, reasons
			w.report.Ready, w.report.Trouble = ready, trouble
			w.report.LeadsMetadata, w.report.MastersElsewhere = leads, masters
		})
	}
}

func (w *work) hostDisks() cluster.HostDisks {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.order.Host
}
