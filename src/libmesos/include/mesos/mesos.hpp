// The message classes. Generate them with your own protoc, so that they match your libprotobuf.
#pragma once

#include <mesos/mesos.pb.h>  // protoc -I/usr/include --cpp_out=. mesos/mesos.proto mesos/scheduler/scheduler.proto
#include <mesos/version.hpp>
