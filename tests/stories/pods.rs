//! Pods on each runtime: their life, limits, images and streams.

mod containers;
mod image;
mod image_sharing;
mod killed_agent;
mod limits;
mod past;
mod pod_access;
mod pod_life;
mod prefetch;
mod runtimes;
mod streams;
