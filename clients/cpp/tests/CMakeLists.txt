find_package(doctest REQUIRED)

add_executable(
  event_tests main.cpp complete_test.cpp subscriber_test.cpp sync_subscriber_test.cpp sync_test.cpp
              vectors_test.cpp)
target_link_libraries(event_tests PRIVATE supvisors::event supvisors_strict doctest::doctest)
# Compile the tests as one file, so that the client's templates are instantiated only once.
set_target_properties(event_tests PROPERTIES UNITY_BUILD ON)
set_source_files_properties(main.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
get_filename_component(wire_dir ../../../wire ABSOLUTE)
target_compile_definitions(event_tests PRIVATE SUPVISORS_WIRE="${wire_dir}"
                                               DOCTEST_CONFIG_SUPER_FAST_ASSERTS)
add_test(NAME event_tests COMMAND event_tests)

add_executable(decode_lines decode_lines.cpp)
target_link_libraries(decode_lines PRIVATE supvisors::event supvisors_strict)
