// A SoapySDR driver for an imitated radio, so that the example flowgraph can run on real GNU Radio without hardware. It
// receives what it transmits, in real time and in packets as small as a USRP's.
//
// The argument `like` selects the ports and ranges. They are those that the real drivers report for a USRP B200
// (`b200`), a Pluto (`pluto`) and a HackRF (`hackrf`).
#include <SoapySDR/Device.hpp>
#include <SoapySDR/Registry.hpp>
#include <algorithm>
#include <chrono>
#include <cmath>
#include <complex>
#include <map>
#include <mutex>
#include <thread>

namespace {
using namespace SoapySDR;
using Clock = std::chrono::steady_clock;
using Sample = std::complex<float>;

constexpr size_t packetSamples = 2040;
// The receiver is this many samples behind the transmitter, which covers the scheduling jitter of both.
constexpr size_t delaySamples = 1 << 20;

struct Direction {
  std::vector<std::string> ports;
  std::string port;
  double gainMax;
  double gain = 0, rate = 1e6, bandwidth = 56e6;
  size_t position = 0;
};

class ImitatedRadio : public Device {
  std::map<int, Direction> directions;
  RangeList bandwidths{Range(200e3, 56e6)};
  // If it is not 0, the sample rate is this clock divided by a whole number.
  double clockHz;
  std::vector<Sample> air = std::vector<Sample>(2 * delaySamples);
  std::once_flag started;
  Clock::time_point startTime;

  // Waits until a packet is due. Each sleep lasts a millisecond, so packets move in bursts as they do over USB.
  void advance(int direction, size_t count) {
    std::call_once(started, [this] { startTime = Clock::now(); });
    Direction &state = directions.at(direction);
    const auto due = startTime + std::chrono::duration<double>(state.position / state.rate);
    while (Clock::now() < due) std::this_thread::sleep_for(std::chrono::milliseconds(1));
    state.position += count;
  }

public:
  explicit ImitatedRadio(Kwargs args) : clockHz(args.count("clock") ? std::stod(args["clock"]) : 0) {
    directions = {{SOAPY_SDR_RX, {{"TX/RX", "RX2"}, "RX2", 76}}, {SOAPY_SDR_TX, {{"TX/RX"}, "TX/RX", 89.75}}};
    if (args["like"] == "hackrf") directions.at(SOAPY_SDR_RX) = {{"TX/RX"}, "TX/RX", 116};
    if (args["like"] != "pluto") return;
    directions = {{SOAPY_SDR_RX, {{"A_BALANCED"}, "A_BALANCED", 73}}, {SOAPY_SDR_TX, {{"A"}, "A", 89}}};
    bandwidths = {Range(200e3, 200e3)};
    for (double hz = 1e6; hz <= 10e6; hz += 1e6) bandwidths.emplace_back(hz, hz);
  }

  size_t getNumChannels(int) const override { return 1; }
  std::vector<std::string> listAntennas(int d, size_t) const override { return directions.at(d).ports; }
  void setAntenna(int d, size_t, const std::string &port) override { directions.at(d).port = port; }
  std::string getAntenna(int d, size_t) const override { return directions.at(d).port; }
  Range getGainRange(int d, size_t) const override { return Range(0, directions.at(d).gainMax); }
  void setGain(int d, size_t, double gain) override { directions.at(d).gain = gain; }
  double getGain(int d, size_t) const override { return directions.at(d).gain; }
  RangeList getFrequencyRange(int, size_t) const override { return {Range(70e6, 6e9)}; }
  RangeList getSampleRateRange(int, size_t) const override { return {Range(100e3, 61.44e6)}; }
  double getSampleRate(int d, size_t) const override { return directions.at(d).rate; }
  void setSampleRate(int d, size_t, double rate) override {
    directions.at(d).rate = clockHz == 0 ? rate : clockHz / std::round(clockHz / rate);
  }
  RangeList getBandwidthRange(int, size_t) const override { return bandwidths; }
  void setBandwidth(int d, size_t, double bandwidth) override { directions.at(d).bandwidth = bandwidth; }
  double getBandwidth(int d, size_t) const override { return directions.at(d).bandwidth; }

  Stream *setupStream(int d, const std::string &, const std::vector<size_t> &, const Kwargs &) override {
    return reinterpret_cast<Stream *>(&directions.at(d));
  }
  size_t getStreamMTU(Stream *) const override { return packetSamples; }

  int readStream(Stream *, void *const *buffers, size_t wanted, int &, long long &, long) override {
    const size_t offset = (directions.at(SOAPY_SDR_RX).position + delaySamples) % air.size();
    const size_t count = std::min({wanted, packetSamples, air.size() - offset});
    advance(SOAPY_SDR_RX, count);
    std::copy_n(&air[offset], count, static_cast<Sample *>(buffers[0]));
    return count;
  }

  int writeStream(Stream *, const void *const *buffers, size_t offered, int &, long long, long) override {
    const size_t offset = directions.at(SOAPY_SDR_TX).position % air.size();
    const size_t count = std::min({offered, packetSamples, air.size() - offset});
    advance(SOAPY_SDR_TX, count);
    std::copy_n(static_cast<const Sample *>(buffers[0]), count, &air[offset]);
    return count;
  }
};

KwargsList findRadios(const Kwargs &args) { return args.count("like") ? KwargsList{args} : KwargsList{}; }
Device *makeRadio(const Kwargs &args) { return new ImitatedRadio(args); }
Registry registration("imitation", findRadios, makeRadio, SOAPY_SDR_ABI_VERSION);
} // namespace
