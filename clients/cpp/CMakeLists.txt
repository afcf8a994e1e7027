# The C++ client: header-only, so that building it means its examples and its tests.
#
#   cmake -S clients/cpp -B build/cpp && cmake --build build/cpp && ctest --test-dir build/cpp
#   cmake --install build/cpp --prefix /usr/local

cmake_minimum_required(VERSION 4.4)
# CMake accepts only numbers, so this version lacks a suffix such as "b3".
project(supvisors VERSION 3.0.0 LANGUAGES CXX)

# The sources import no modules, so scanning them would only slow down the build.
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)

# A project that includes this one with add_subdirectory gets only the library.
option(SUPVISORS_EXAMPLES "Build the examples" ${PROJECT_IS_TOP_LEVEL})
option(SUPVISORS_TESTS "Build the tests, which need doctest and the test vectors in wire/" OFF)
option(SUPVISORS_FUZZ "Build the fuzzers, which need clang and libc++" OFF)
option(SUPVISORS_WERROR "Treat compiler warnings as errors" OFF)
set(SUPVISORS_SANITIZERS "" CACHE STRING "Sanitizers of what is built: address,undefined")

find_package(cppzmq REQUIRED)
find_package(nlohmann_json 3.11 REQUIRED)

add_library(supvisors_event INTERFACE)
add_library(supvisors::event ALIAS supvisors_event)
set_target_properties(supvisors_event PROPERTIES EXPORT_NAME event)
target_compile_features(supvisors_event INTERFACE cxx_std_23)
target_include_directories(
  supvisors_event INTERFACE $<BUILD_INTERFACE:${CMAKE_CURRENT_SOURCE_DIR}/include>
                            $<INSTALL_INTERFACE:include>)
target_link_libraries(supvisors_event INTERFACE cppzmq nlohmann_json::nlohmann_json)

# What is ours is compiled under all warnings; users of the client compile as they like. No new
# compiler may end the build of a user by a new warning.
add_library(supvisors_strict INTERFACE)
target_compile_options(supvisors_strict INTERFACE -Wall -Wextra -Wpedantic -Wshadow -Wconversion)
if(SUPVISORS_WERROR)
  target_compile_options(supvisors_strict INTERFACE -Werror)
endif()
if(SUPVISORS_SANITIZERS)
  target_compile_options(supvisors_strict INTERFACE -fsanitize=${SUPVISORS_SANITIZERS}
                                                    -fno-sanitize-recover=all -g1)
  target_link_options(supvisors_strict INTERFACE -fsanitize=${SUPVISORS_SANITIZERS})
endif()

if(SUPVISORS_EXAMPLES)
  add_subdirectory(examples)
endif()
if(SUPVISORS_TESTS)
  enable_testing()
  add_subdirectory(tests)
endif()
if(SUPVISORS_FUZZ)
  add_subdirectory(fuzz)
endif()

include(CMakePackageConfigHelpers)
include(GNUInstallDirs)
set(package_dir ${CMAKE_INSTALL_LIBDIR}/cmake/supvisors)
configure_package_config_file(cmake/supvisorsConfig.cmake.in supvisorsConfig.cmake
                              INSTALL_DESTINATION ${package_dir})
write_basic_package_version_file(supvisorsConfigVersion.cmake COMPATIBILITY SameMajorVersion
                                 ARCH_INDEPENDENT)
install(DIRECTORY include/supvisors DESTINATION include)
install(TARGETS supvisors_event EXPORT supvisors)
install(EXPORT supvisors NAMESPACE supvisors:: DESTINATION ${package_dir}
        FILE supvisorsTargets.cmake)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/supvisorsConfig.cmake
              ${CMAKE_CURRENT_BINARY_DIR}/supvisorsConfigVersion.cmake
        DESTINATION ${package_dir})
