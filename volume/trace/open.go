package trace

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
	"go.opentelemetry.io/otel/trace"

	"weedd/volume"
)

// Tracer makes the spans of one node.
type Tracer struct {
	provider *sdk.TracerProvider
	tracer   trace.Tracer
	out      *output
}

// Open returns a Tracer as configured by OpenTelemetry's environment variables, or nil if
// they name no collector. The variables for the exporter, the sampler and the batches are
// read by the OpenTelemetry library.
func Open(node volume.NodeID, version string, log *slog.Logger) (*Tracer, error) {
	name := "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"
	if os.Getenv(name) == "" {
		name = "OTEL_EXPORTER_OTLP_ENDPOINT"
	}
	to := os.Getenv(name)
	if to == "" {
		return nil, nil
	}
	if u, err := url.Parse(to); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, fmt.Errorf("%s is not the URL of a collector, such as http://localhost:4318", name)
	}
	var client otlptrace.Client
	switch p := cmp.Or(os.Getenv("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL"), os.Getenv("OTEL_EXPORTER_OTLP_PROTOCOL"), "http/protobuf"); p {
	case "grpc":
		client = otlptracegrpc.NewClient()
	case "http/protobuf", "http/json":
		client = otlptracehttp.NewClient()
	default:
		return nil, fmt.Errorf("OTEL_EXPORTER_OTLP_PROTOCOL is %q; it must be grpc, http/protobuf or http/json", p)
	}
	exporter, err := otlptrace.New(context.Background(), client) // connects later
	if err != nil {
		return nil, err
	}
	about, err := resource.New(context.Background(), resource.WithTelemetrySDK(), resource.WithHost(),
		resource.WithAttributes(semconv.ServiceName("weedd"), semconv.ServiceVersion(version), semconv.ServiceInstanceID(string(node))),
		resource.WithFromEnv())
	if err != nil {
		log.Warn("spans will lack some attributes of this node", "err", err)
	}
	out := &output{SpanExporter: exporter, log: log}
	out.life, out.end = context.WithCancel(context.Background())
	provider := sdk.NewTracerProvider(sdk.WithResource(about), sdk.WithBatcher(out))
	tracers.Add(1)
	return &Tracer{provider, provider.Tracer("weedd"), out}, nil
}

// lastBatch is how long Close waits for a collector.
const lastBatch = time.Second

// Close sends the remaining spans, for a short time at most, unless the collector is down.
// Calling it twice is fine.
func (t *Tracer) Close(ctx context.Context) error {
	if t == nil || t.out.closed.Swap(true) {
		return nil
	}
	tracers.Add(-1)
	if t.out.lost.Load() > 0 {
		t.out.end()
	}
	defer context.AfterFunc(ctx, t.out.end)()
	defer time.AfterFunc(lastBatch, t.out.end).Stop()
	return t.provider.Shutdown(context.WithoutCancel(ctx)) // it is over soon after end
}

// output sends batches of spans, one at a time. The library drops spans that do not fit
// into its queue, so a collector that is down or slow delays no request.
type output struct {
	sdk.SpanExporter
	log    *slog.Logger
	life   context.Context
	end    context.CancelFunc
	closed atomic.Bool
	lost   atomic.Int64 // spans lost since the last successful export
}

// ExportSpans implements sdk.SpanExporter. It logs only once that the collector is
// down.
func (o *output) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(o.life, cancel)()
	err := o.SpanExporter.ExportSpans(ctx, spans)
	switch {
	case o.life.Err() != nil:
	case err != nil:
		if o.lost.Add(int64(len(spans))) == int64(len(spans)) {
			o.log.Warn("traces are lost: export to the collector failed", "err", err)
		}
	default:
		if lost := o.lost.Swap(0); lost > 0 {
			o.log.Info("the collector accepts traces again", "lost", lost)
		}
	}
	return nil
}
