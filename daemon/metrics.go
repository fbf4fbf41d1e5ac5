package daemon

import (
	"net/http"
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"weedd/cluster"
)

func (d *Daemon) metricsHandler() http.Handler {
	if d.opts.HostDisks != nil {
		return promhttp.HandlerFor(prometheus.GathererFunc(d.gatherHost), promhttp.HandlerOpts{})
	}
	return promhttp.HandlerFor(d.metrics, promhttp.HandlerOpts{})
}

// registerMetrics registers the metrics of all parts of the node, and the node's own.
func (d *Daemon) registerMetrics() {
	d.metrics.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "weedd_build_info", Help: "Always 1; the labels give the versions of weedd and Go.",
		ConstLabels: prometheus.Labels{"version": d.opts.Version, "goversion": runtime.Version()},
	})
	build.Set(1)
	d.metrics.MustRegister(build)
	d.registerGauge("weedd_ready", "1 while this node should get requests, as /readyz says.", nil, func() float64 { return oneIf(len(d.Reasons()) == 0) })
	d.registerGauge("weedd_clock_seconds", "The clock of this host at the time of the scrape, in seconds since 1970.", nil, func() float64 { return float64(time.Now().UnixMilli()) / 1000 })
	for _, state := range []string{"alive", "stopped", "away"} {
		d.registerGauge("weedd_gossip_members", "Nodes that this one knows by gossip, itself included.", prometheus.Labels{"state": state}, func() float64 {
			members := 0.0
			for _, n := range d.mesh.Members() {
				members += oneIf(memberState(n) == state)
			}
			return members
		})
	}
	d.metrics.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "weedd_connections_refused_total", Help: "Connections that were closed at once, because the process was near its limit on open files.",
	}, func() float64 { return float64(d.conns.Refused()) }))
	d.metrics.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "weedd_lone_writes_total", Help: "Writes that this node has acknowledged with one copy, although their replication asks for more.",
	}, func() float64 { return float64(d.loneWrites.total.Load()) }))
	if address := d.Self().Floating; address != "" {
		d.registerGauge("weedd_floating_address_held", "1 while this master's host has master.floating_address.", prometheus.Labels{"address": address}, func() float64 {
			self := d.Self()
			return oneIf(self.Holding && self.Floating == address)
		})
	}
	d.metrics.MustRegister(d.certs.Collectors()...)
	d.registerWaiting("memory", d.uploads.Waiting)
	if v := d.volume; v != nil {
		d.registerWaiting("primary", v.server.Waiting)
		d.registerWaiting("downloads", v.api.Waiting)
		d.metrics.MustRegister(v.store.Collectors()...)
		d.metrics.MustRegister(v.server.Collectors()...)
		d.metrics.MustRegister(v.api.Collectors()...)
	}
	if m := d.master; m != nil {
		d.registerWaiting("volume", m.Waiting)
		d.metrics.MustRegister(m.Collectors()...)
		d.metrics.MustRegister(m.metadata.Collectors()...)
	}
}

// memberState distinguishes a node that was stopped in order from one that vanished.
func memberState(n cluster.Node) string {
	switch {
	case n.Alive:
		return "alive"
	case !n.Ready:
		return "stopped"
	}
	return "away"
}

// registerWaiting registers a gauge of requests that are held.
func (d *Daemon) registerWaiting(what string, now func() int64) {
	d.registerGauge("weedd_requests_waiting", "Requests that are held, by what they wait for.", prometheus.Labels{"for": what}, func() float64 { return float64(now()) })
}

// registerGauge registers a metric that is computed when it is read.
func (d *Daemon) registerGauge(name, help string, labels prometheus.Labels, now func() float64) {
	d.metrics.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help, ConstLabels: labels}, now))
}

func oneIf(is bool) float64 {
	if is {
		return 1
	}
	return 0
}
