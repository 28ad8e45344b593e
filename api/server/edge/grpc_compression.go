package edge

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/status"
)

// uncompressed registers services whose methods reject compressed requests.
//
// gRPC accepts every encoding that any package in the program registers, and the trace exporter registers gzip. An
// unauthenticated client could then make the server expand 4 KB to 4 MiB. An interceptor cannot prevent that, because
// a unary request is decoded before the interceptor runs.
type uncompressed struct{ reflection.GRPCServer }

// RegisterService implements grpc.ServiceRegistrar.
func (u uncompressed) RegisterService(desc *grpc.ServiceDesc, service any) {
	checked := *desc
	checked.Methods, checked.Streams = slices.Clone(desc.Methods), slices.Clone(desc.Streams)
	for i, m := range desc.Methods {
		checked.Methods[i].Handler = func(
			service any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor,
		) (any, error) {
			if err := rejectCompression(ctx); err != nil {
				return nil, err
			}
			return m.Handler(service, ctx, decode, intercept)
		}
	}
	for i, s := range desc.Streams {
		checked.Streams[i].Handler = func(service any, stream grpc.ServerStream) error {
			if err := rejectCompression(stream.Context()); err != nil {
				return err
			}
			return s.Handler(service, stream)
		}
	}
	u.GRPCServer.RegisterService(&checked, service)
}

// rejectCompression returns the error that gRPC specifies for an unsupported encoding, if the call declares one.
func rejectCompression(ctx context.Context) error {
	stream, ok := grpc.ServerTransportStreamFromContext(ctx).(interface{ RecvCompress() string })
	if !ok || stream.RecvCompress() == "" || stream.RecvCompress() == encoding.Identity {
		return nil // a direct call has no such method, and is never compressed
	}
	_ = grpc.SetHeader(ctx, metadata.Pairs("grpc-accept-encoding", encoding.Identity)) // fails only if the call has ended
	return status.Errorf(codes.Unimplemented, "grpc-encoding %q is not supported: use identity", stream.RecvCompress())
}
