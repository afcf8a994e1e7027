if(NOT CMAKE_CXX_COMPILER_ID MATCHES Clang)
  message(FATAL_ERROR "libFuzzer is a part of clang. "
                      "Hint: configure with -DCMAKE_CXX_COMPILER=clang++-22")
endif()
add_executable(decode_fuzz decode_fuzz.cpp)
target_link_libraries(decode_fuzz PRIVATE supvisors::event supvisors_strict)
# By default, clang uses the system's libstdc++, which has no <format> on Debian 12.
target_compile_options(decode_fuzz PRIVATE -O1 -fsanitize=fuzzer -stdlib=libc++)
# Debian builds libFuzzer itself with libstdc++, so the program needs both standard libraries.
target_link_options(decode_fuzz PRIVATE -fsanitize=fuzzer -stdlib=libc++ LINKER:-lstdc++)
