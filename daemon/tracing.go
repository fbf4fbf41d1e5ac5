package daemon

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"weedd/volume/trace"
	"weedd/volume/web/httpparam"
)

// openTracer configures tracing from the environment. If that fails, the node runs
// without it.
func (d *Daemon) openTracer() {
	var err error
	if d.tracer, err = trace.Open(d.dir.Node(), d.opts.Version, d.log); err != nil {
		d.log.Warn("tracing is off", "err", err)
	}
	d.open.push(func() error { return d.tracer.Close(ended) })
}

// ended is a context that is already over, for closing without waiting.
var ended = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// tracedWords lists the paths, other than those of files, whose requests start a trace.
// Frequent status requests would only hide them; they are traced only if the client
// asks for it.
var tracedWords = map[string]bool{
	"/submit": true, "/dir/assign": true, "/dir/lookup": true, "/delete": true, "/col/delete": true, "/vol/grow": true, "/vol/vacuum": true,
}

// traced records a span for each request that next answers, if tracing is on. Requests
// passed on by other nodes only continue a trace and never start one.
func (d *Daemon) traced(next http.Handler, passedOn bool) http.Handler {
	if d.tracer == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		route := ""
		if httpparam.IsFilePath(r.URL.Path) {
			route = "/:fid" // the path may contain the file's name
		} else if tracedWords[r.URL.Path] {
			route = r.URL.Path
		}
		name := strings.TrimSpace(methodOf(r) + " " + route)
		ctx, span := d.tracer.Serve(r.Context(), name, trace.Header(r.Header), route != "" && !passedOn)
		if span == nil {
			next.ServeHTTP(w, r)
			return
		}
		answer := &tracedAnswer{ResponseWriter: w}
		err := errBrokenOff
		defer func() {
			span.Number("http.response.status_code", int64(answer.status)).Number("http.response.body.size", answer.sent)
			if err == nil && answer.status >= http.StatusInternalServerError {
				span.Fail(http.StatusText(answer.status))
			}
			span.End(err)
		}()
		span.Text("http.request.method", methodOf(r))
		if route != "" {
			span.Text("http.route", route)
		}
		if r.ContentLength > 0 {
			span.Number("http.request.body.size", r.ContentLength)
		}
		next.ServeHTTP(answer, r.WithContext(ctx))
		answer.status, err = cmp.Or(answer.status, http.StatusOK), nil
	})
}

var errBrokenOff = errors.New("response interrupted")

// methodOf returns the method if it is a standard one: clients may send anything.
func methodOf(r *http.Request) string {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodDelete, http.MethodOptions:
		return r.Method
	}
	return "_OTHER"
}

// tracedAnswer records the status and size of an answer.
type tracedAnswer struct {
	http.ResponseWriter
	status int
	sent   int64
}

// Unwrap is for http.ResponseController.
func (a *tracedAnswer) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (a *tracedAnswer) WriteHeader(status int) {
	a.status = cmp.Or(a.status, status)
	a.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (a *tracedAnswer) Write(b []byte) (int, error) {
	a.status = cmp.Or(a.status, http.StatusOK)
	n, err := a.ResponseWriter.Write(b)
	a.sent += int64(n)
	return n, err
}

// tracedCalls makes calls from other nodes continue their traces.
func (d *Daemon) tracedCalls() []grpc.ServerOption {
	if d.tracer == nil {
		return nil
	}
	serve := func(ctx context.Context, method string) (context.Context, *trace.Span) {
		md, _ := metadata.FromIncomingContext(ctx)
		ctx, span := d.tracer.Serve(ctx, method[1:], callCarrier(md), false)
		return ctx, span.Text("rpc.system.name", "grpc").Text("rpc.method", method[1:])
	}
	return []grpc.ServerOption{
		grpc.UnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
			ctx, span := serve(ctx, info.FullMethod)
			resp, err := handle(ctx, req)
			span.End(err)
			return resp, err
		}),
		grpc.StreamInterceptor(func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
			ctx, span := serve(stream.Context(), info.FullMethod)
			if span != nil {
				stream = tracedStream{stream, ctx}
			}
			err := handle(srv, stream)
			span.End(err)
			return err
		}),
	}
}

// callCarrier carries the trace headers in the metadata of a call.
type callCarrier metadata.MD

// Get implements trace.Carrier.
func (c callCarrier) Get(key string) string {
	if v := c[key]; len(v) > 0 {
		return v[0]
	}
	return ""
}

// Set implements trace.Carrier.
func (c callCarrier) Set(key, value string) { c[key] = []string{value} }

// Keys implements trace.Carrier.
func (c callCarrier) Keys() []string { return slices.Collect(maps.Keys(c)) }

// tracedStream is a stream that belongs to a span.
type tracedStream struct {
	grpc.ServerStream
	ctx context.Context
}

// Context implements grpc.ServerStream.
func (s tracedStream) Context() context.Context { return s.ctx }

// tracingCalls sends the current span along with calls to other nodes.
func (d *Daemon) tracingCalls() []grpc.DialOption {
	if d.tracer == nil {
		return nil
	}
	send := func(ctx context.Context) context.Context {
		span := trace.From(ctx)
		if span == nil {
			return ctx
		}
		md, _ := metadata.FromOutgoingContext(ctx) // a copy
		if md == nil {
			md = metadata.MD{}
		}
		span.Send(callCarrier(md))
		return metadata.NewOutgoingContext(ctx, md)
	}
	return []grpc.DialOption{
		grpc.WithUnaryInterceptor(func(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, call grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			return call(send(ctx), method, req, reply, conn, opts...)
		}),
		grpc.WithStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
			return open(send(ctx), desc, conn, method, opts...)
		}),
	}
}
