//! What programs print for people. Unlike `println!`, this goes on when the reader has gone (`| head -1`, a closed terminal).

/// A line to standard output, if anybody reads it.
#[macro_export]
macro_rules! outln {
    ($($text:tt)*) => {{
        let _ = ::std::io::Write::write_fmt(&mut ::std::io::stdout(), format_args!("{}\n", format_args!($($text)*)));
    }};
}

/// A line to standard error, if anybody reads it.
#[macro_export]
macro_rules! errln {
    ($($text:tt)*) => {{
        let _ = ::std::io::Write::write_fmt(&mut ::std::io::stderr(), format_args!("{}\n", format_args!($($text)*)));
    }};
}
