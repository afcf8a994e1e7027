cmake_minimum_required(VERSION 4.4)
project(supvisors_examples CXX)

find_path(ZMQ_INCLUDE_DIR zmq.h REQUIRED)
find_library(ZMQ_LIBRARY zmq REQUIRED)

add_executable(plain_sub plain_sub.cpp)
target_compile_features(plain_sub PRIVATE cxx_std_23)
target_compile_options(plain_sub PRIVATE -Wall -Wextra)
target_include_directories(plain_sub PRIVATE ${ZMQ_INCLUDE_DIR})
target_link_libraries(plain_sub PRIVATE ${ZMQ_LIBRARY})
